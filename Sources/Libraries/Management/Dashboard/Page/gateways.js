// The front door: listeners, routes and traffic, then gateway VIPs, certificates by ACME, logins, UDP, error pages and compression.
// A part that is not used is left out.
import { h } from './dom.js'
import { bucket, count, percent, rate, when } from './format.js'
import { icon, levels, objectLink, serviceLink, table } from './parts.js'
import { read } from './picture.js'
import { got, state } from './state.js'

const number = n => (n || 0).toLocaleString('en')
const lines = items => items.length ? items.map((item, i) => h('div', { key: i }, item)) : '–'
const some = names => lines(names.length > 6 ? [...names.slice(0, 5), `and ${names.length - 5} more`] : names)
const links = (kind, names) => lines(names.map(name => objectLink(`${kind} ${name}`, name)))
const tally = counts => Object.entries(counts).sort().map(([name, n]) => `${number(n)} ${name.replace('_', ' ')}`)
const section = (title, sub, ...content) => h('section', { key: title }, h('h2', null, title), sub ? h('p', { class: 'sub' }, sub) : null, content)
// The last cell of a row says what is wrong with it, or `fine`.
const judged = (key, cells, problems, level, fine) => {
  const wrong = problems.filter(Boolean)
  return { key, level: wrong.length ? level : 0, cells: [...cells, wrong.length ? lines(wrong.map(text => [icon(levels[level]), ' ', text])) : fine] }
}
const last = ['State', 'words']

export const gateways = {
  title: () => 'Gateways',
  needs: () => [['gateways', {}], ['shape', {}, true], ['numbers', {}]],
  draw() {
    const door = got('gateways'), { node } = state.now, here = `On ${node}, counted since its start`
    const parts = [listeners(door, node), routes(door), traffic(), addresses(door), certificates(door), logins(door, here), udp(door, here), responses(door, here)].filter(Boolean)
    const others = door.nodes.filter(name => name !== node)
    return [
      h('div', { class: 'bar', key: 'bar' }, h('h1', { tabindex: -1 }, 'Gateways'),
        h('p', { class: 'hint' }, door.nodes.length ? `on ${door.nodes.length > 8 ? count(door.nodes.length, 'node') : door.nodes.join(', ')}` : 'No node runs one')),
      others.length ? h('p', { class: 'sub', key: 'others' }, door.nodes.includes(node) ? 'Each node counts its own traffic. ' : `${node} runs no gateway. `,
        `For the ports, logins and counts of ${others[0]}, type on its host: `, h('code', null, `mesh-node dashboard --node ${others[0]}`)) : null,
      parts.length ? parts : h('p', { class: 'empty', key: 'empty' }, ['No Gateway or Ingress opens a port on this node. To open one for a service: ', h('code', null, 'mesh-node expose')]),
    ]
  },
}

const listeners = ({ listeners }, node) => listeners.length && section('Listeners', `On ${node}`,
  table('Listeners', ['Port', 'Protocol', 'Hosts', 'Gateways', last], listeners.map((l, i) => judged(`${l.place} ${i}`,
    [h('code', null, l.place), l.protocol, some(l.serverNames.length ? l.serverNames : [...new Set(l.routes.flatMap(r => r.hosts))]), lines(l.gateways)],
    [l.problem], 2, l.routes.length ? 'open' : 'open, without a route'))))

const routes = ({ listeners }) => listeners.some(l => l.routes.length) && section('Routes', 'For each host, the first match decides',
  table('Routes', ['Port', 'Hosts', 'Match', ['Destination', 'words'], 'Defined by'], listeners.flatMap((l, i) => l.routes.map((r, j) => ({
    key: `${i} ${j}`, level: r.lacksDestination ? 2 : 0,
    cells: [h('code', null, l.place), some(r.hosts), lines(r.match.split(' | ').map(text => h('code', null, text))), lines(r.destinations), objectLink(r.object)],
  })))),
  listeners.some(l => l.hasMoreRoutes) ? h('p', { class: 'sub' }, 'There are more. To list all: ', h('code', null, 'mesh-node config routes')) : null)

function traffic() {
  const mesh = read(state.got.shape), { numbers } = state.got, calls = mesh.services.filter(s => s.kind === 'gateway').flatMap(s => s.out)
  return calls.length && section('Traffic', 'Through the gateways of all nodes',
    table('Traffic', ['Service', ['Calls', 'number'], ['Failures', 'number'], ['p99', 'number'], 'Gateway'], calls.map(i => {
      const [from, to] = mesh.shape.calls[i].map(end => mesh.services[end]), [all, failed, p99, , level] = numbers.calls[i]
      return { key: `${from.id} ${to.id}`, level, cells: [serviceLink(to.id, to.name), rate(all), percent(failed), bucket(all ? p99 : null), from.name] }
    })))
}

const addresses = ({ addresses }) => addresses.length && section('Gateway VIPs', null,
  table('Gateway VIPs', ['Address', 'Gateways', 'Holder', 'Standby', last], addresses.map(a => judged(a.address,
    [h('code', null, a.address), lines(a.gateways), a.holder || '–', a.standby.join(', ') || '–'],
    a.problem || !a.holder ? [a.problem || 'no node holds it'] : a.standby.length ? [] : ['no other node could take it', ...a.obstacles],
    a.problem || !a.holder ? 2 : 1, 'held'))))

const certificates = ({ certificates }) => certificates.length && section('Certificates by ACME', null,
  table('Certificates by ACME', ['Certificate', 'Names', 'Expires', 'Renewal', last], certificates.map(c => judged(`${c.namespace}/${c.name}`,
    [`${c.namespace}/${c.name}`, lines(c.names), c.notAfter ? when(c.notAfter * 1000) : '–', c.renewalTime ? when(c.renewalTime * 1000) : '–'],
    [c.problem], c.ready ? 1 : 2, c.progress || (c.ready ? 'issued' : 'waiting for an order')))))

const logins = ({ logins }, here) => logins.length && section('Logins', here,
  table('Logins', ['Policy', 'Method', ['Admitted', 'number'], ['Refused', 'number'], ['Failed', 'number'], last], logins.map(l => judged(l.policy,
    [links('SecurityPolicy', [l.policy]), l.methods.length ? lines(l.methods) : l.problem ? '–' : 'open to all', number(l.events.admitted), number(l.events.refused), number(l.events.failed)],
    [l.problem], 2, 'works'))))

const udp = ({ udpPorts, udpTraffic }, here) => udpPorts.length + udpTraffic.length && section('UDP', here,
  udpPorts.length ? table('UDP ports', ['Port', 'Gateways', 'Route', 'Backends', last], udpPorts.map(p => judged(p.place,
    [h('code', null, p.place), lines(p.gateways), objectLink(p.route), lines(p.services)], [p.problem], 2, 'open'))) : null,
  udpTraffic.length ? table('UDP traffic', ['Service', ['Open flows', 'number'], ['Datagrams from clients', 'number'], ['From servers', 'number'], 'Dropped'],
    udpTraffic.map(t => ({ key: t.service, cells: [t.service, number(t.flows), number(t.fromClients), number(t.fromServers), tally(t.dropped).join(', ') || 'none'] }))) : null)

function responses({ responses, compressed, notCompressed }, here) {
  const done = tally(compressed), plain = Object.entries(notCompressed).sort().map(([lack, n]) => `${number(n)} for lack of ${lack === 'library' ? 'a library' : lack}`)
  return responses.length + done.length + plain.length && section('Error pages and compression', here,
    responses.length ? table('Error pages and compression', ['Policy', ['Pages', 'words'], ['Shown', 'number'], 'Encodings', last], responses.map(r => judged(r.policy,
      [links('BackendTrafficPolicy', [r.policy]), lines(r.pages), number(r.replaced), r.codings.join(', ') || '–'],
      r.problems, 1, r.isAttached ? 'in force' : 'at no gateway of this node'))) : null,
    done.length + plain.length ? h('p', { class: 'sub' }, `Compressed responses: ${done.join(', ') || 'none'}.`, plain.length ? ` Uncompressed: ${plain.join(', ')}.` : '') : null)
}
