// Explain: what would happen to a request, or what did happen to one. The page only tells what the node has worked out.
import { h } from './dom.js'
import { percent, time, when } from './format.js'
import { icon, objectLink, serviceLink } from './parts.js'
import { read } from './picture.js'
import { go, to } from './place.js'
import { got, state } from './state.js'

const headersOf = text => (text || '').split('\n').map(line => line.match(/^\s*([^:=\s]+)\s*[:=]\s*(.*?)\s*$/)).filter(Boolean).map(m => [m[1], m[2]])
const question = a => ({ from: a.from || '', method: a.method || 'GET', url: a.url || '', headers: a.headers || '' })

export const ask = {
  title: ({ id }) => id ? `Request ${id.slice(0, 8)}` : 'Explain',
  needs: a => [['shape', {}, true], ...(a.id ? [['request', { id: a.id }]] : a.url ? [['explain', question(a), false, { ...question(a), headers: headersOf(a.headers) }]] : [])],
  draw(a) {
    const mesh = read(state.got.shape), own = mesh.services.filter(s => s.kind === 'service')
    const send = event => { event.preventDefault(); const form = new FormData(event.target); go(to('ask', Object.fromEntries(form))) }
    const field = (label, name, input, wide) => h('label', { class: wide ? 'wide' : '' }, h('span', null, label), input)
    return [
      h('div', { class: 'bar', key: 'bar' }, h('h1', { tabindex: -1 }, 'Explain'),
        h('p', { class: 'tabs' }, h('a', { href: to('ask'), 'aria-current': 'id' in a ? null : 'page' }, 'What would happen'),
          h('a', { href: '#ask?id=', 'aria-current': 'id' in a ? 'page' : null }, 'What did happen'))),
      'id' in a ? h('form', { class: 'form past', key: 'past', onsubmit: send },
        field('Request id', 'id', h('input', { name: 'id', value: a.id, spellcheck: 'false', autocomplete: 'off', placeholder: 'x-request-id, as in the access log' }), true),
        h('button', { class: 'button main', type: 'submit' }, 'Find it'))
        : h('form', { class: 'form', key: 'form', onsubmit: send },
        field('Method', 'method', h('select', { name: 'method' },
          ['GET', 'POST', 'PUT', 'PATCH', 'DELETE', 'HEAD', 'OPTIONS'].map(m => h('option', { key: m, selected: m === (a.method || 'GET') }, m)))),
        field('URL, as the caller writes it', 'url',
          h('input', { name: 'url', value: a.url || '', required: true, spellcheck: 'false', autocomplete: 'off',
            placeholder: `http://${own.at(-2)?.name || 'reviews'}:9080/` }), true),
        field('Sent by', 'from', h('input', { name: 'from', value: a.from || '', list: 'callers', spellcheck: 'false', placeholder: 'any workload' })),
        h('datalist', { id: 'callers' }, own.slice(0, 300).map(s => h('option', { key: s.id, value: s.name }))),
        field('Headers, one per line', 'headers', h('textarea', { name: 'headers', rows: 2, value: a.headers || '', spellcheck: 'false', placeholder: 'end-user: jason' }), true),
        h('button', { class: 'button main', type: 'submit' }, 'Explain')),
      h('div', { key: 'answer', class: 'answer', 'aria-live': 'polite' },
        a.id ? past(got('request', { id: a.id }), a.id) : a.url ? explained(got('explain', question(a)), a) : h('p', { class: 'sub' },
          'id' in a ? 'Every response of the mesh carries its id in the header x-request-id. Services that fail list their latest ones.' : 'Nothing is sent. The node only reads its route tables.')),
    ]
  },
}

// `outbound|9080|v2|reviews.default.svc.cluster.local`
const subsetOf = cluster => cluster.split('|')[2]
const plain = sentence => sentence.replace(/outbound\|\d+\|([^|]*)\|([^.,\s]+)[^,\s]*/g, (_, subset, name) => subset ? `${name} ${subset}` : name)

function explained(found, a) {
  if (!found || found.error) return h('p', { class: 'broken said-no' }, icon('broken'), found?.error || 'No answer')
  const e = found.explanation
  const step = (title, ...content) => h('li', { key: title }, h('h2', null, title), h('div', null, content))
  const quoted = text => `'${text.replaceAll("'", `'\\''`)}'`
  return [h('ol', { class: 'steps' },
    found.movingAddress ? step('Address', h('p', null, found.movingAddress)) : null,
    step('Host', e.virtualHost ? h('p', null, h('code', null, e.virtualHost)) : h('p', null, 'No virtual host matches ', h('code', null, e.authority))),
    e.rules.length ? step('Route', h('ul', { class: 'tried' },
      e.rules.map((rule, i) => h('li', { key: i, class: rule.isDeciding ? 'hit' : '' }, icon(rule.isDeciding ? 'fine' : 'none'), h('b', null, rule.name),
        h('span', null, rule.reasons.join(', ')), rule.origin ? objectLink(rule.origin.replace(/ http\[\d+\]$/, ''), rule.origin) : null)),
      e.rulesNotReached ? h('li', { class: 'sub' }, h('span', null, `${e.rulesNotReached} more not reached`)) : null)) : null,
    step('Verdict', h('p', { class: 'outcome' }, plain(e.verdict.sentence)),
      e.split.map((part, i) => h('div', { class: `share ${part.exists ? '' : 'broken'}`, key: i }, h('b', null, percent(part.percent)),
        h('span', null, subsetOf(part.cluster) || 'all versions', part.exists ? '' : ': not defined, answered with 503')))),
    e.access?.length ? step('Allowed', h('ul', { class: 'tried' }, e.access.map((one, i) => h('li', { key: i, class: one.isAllowed ? 'hit' : 'broken' },
      icon(one.isAllowed ? 'fine' : 'broken'), h('b', null, one.place), h('span', null, one.reason, one.condition ? `, if ${one.condition}` : ''),
      one.policy ? objectLink(`AuthorizationPolicy ${one.policy}`) : null)))) : null,
    e.policies.length ? step('Policies', h('dl', { class: 'pairs' },
      e.policies.map(p => h('div', { key: p.name, class: p.name === 'abort' ? 'risk' : '' }, h('dt', null, p.name), h('dd', null, p.value.replace(/,(?=\S)/g, ', ')))))) : null,
    e.clusters.length ? step('Endpoints', e.clusters.map((c, k) => h('ul', { class: 'ends', key: k },
      c.endpoints.length ? h('li', { class: 'sub' }, `${subsetOf(c.name) || 'All versions'}, ${c.loadBalancer}, ${c.tls}`) : h('li', { class: 'broken' }, icon('broken'),
        `${subsetOf(c.name) || 'This service'} has no endpoint`),
      c.endpoints.map(end => h('li', { key: end.address, class: end.isEligible ? '' : 'risk' }, icon(end.isEligible ? 'fine' : 'risk'), h('code', null, end.address),
        h('span', null, end.node ? `${end.workload} on ${end.node}` : 'outside the mesh'), end.isEligible ? null : h('span', null, end.health)))))) : null),
    found.sites ? step('Other sites', found.sites.map((way, i) => h('p', { key: i }, way))) : null,
    found.notes.map((note, i) => h('p', { class: 'risk ignored', key: `note ${i}` }, icon('risk'), note)),
    h('p', { class: 'sub command' }, 'The same in a terminal: ',
      h('code', null, ['mesh-node explain', a.from && `--from ${a.from}`, ...headersOf(a.headers).map(([n, v]) => `--header ${quoted(`${n}=${v}`)}`), a.method || 'GET',
        quoted(a.url)].filter(Boolean).join(' ')))]
}

const prose = text => text.split('`').map((part, i) => i % 2 ? h('code', null, part) : part)

// The hops of a past request on one time axis, from the access logs of all nodes.
function past(r, id) {
  if (!r) return h('p', { class: 'said-no' }, icon('none'), 'No node remembers ', h('code', null, id),
    '. Nodes keep failed, slow and some other requests of the last minutes; all of them are in the access logs.')
  const end = Math.max(0.1, ...r.hops.map(hop => hop.start + hop.took)), at = n => `${(n / end * 100).toFixed(2)}%`
  return [h('p', { class: 'outcome' }, `${r.method} ${r.path} was answered with ${r.status} in ${time(end)}, `, when(r.time), r.revision ? `, under revision ${r.revision}.` : '.'),
    r.cause ? h('p', { class: 'cause broken' }, icon('broken'), h('span', null, h('b', null, prose(r.cause)), r.next ? [' ', prose(r.next)] : null)) : null,
    r.missing?.length ? h('p', { class: 'sub' }, `${r.missing.join(', ')} did not answer, and may know more.`) : null,
    h('ol', { class: 'hops' }, r.hops.map((hop, i) => h('li', { key: i, class: hop.status >= 500 ? 'broken' : '' },
      h('span', { class: `to d${hop.depth}` }, serviceLink(hop.service, hop.to), h('small', null, hop.workload ? `${hop.workload} on ${hop.node}` : 'no workload was called')),
      h('span', { class: 'status' }, hop.status), h('span', { class: 'took' }, time(hop.took)),
      h('span', { class: 'time' }, h('i', { style: { left: at(hop.start), width: `max(2px, ${at(hop.took)})` } })),
      h('span', { class: 'route' }, hop.detail || `by route ${hop.route}`, ' ', h('a', { href: to('ask', { url: `http://${hop.to}:9080/`, from: hop.from }) }, 'why')))))]
}
