// The state of a service in words, and the calls that the mesh itself has refused: the same on every view.
import { h } from './dom.js'
import { bucket, count, percent } from './format.js'
import { to } from './place.js'

const siteOf = s => s.name.split('@')[1]
export const whereOutside = s => s.host ? `host of node ${s.host}` : siteOf(s) ? `caller in site ${siteOf(s)}` : 'outside the mesh'

// Addresses outside the mesh and gateways are no services.
export function census(list) {
  const of = test => list.filter(test).length, hosts = of(s => s.host), outside = of(s => s.kind === 'outside' && !siteOf(s)) - hosts
  return [count(of(s => s.kind === 'service'), 'service'), hosts && count(hosts, 'host of a node', 'hosts of nodes'), outside && `${outside} outside the mesh`].filter(Boolean).join(', ')
}

export const refusalsOf = (numbers, test) => numbers.refusals.map(([from, into, reason, detail, minute, all]) => ({ from, into, reason, detail, minute, all })).filter(test)
const short = id => id === 'unknown' ? 'clients' : id.split('/').at(-1)

// Made once for each set of numbers: the ids of the services and of the calls that were refused in the last minute.
const refusedIn = new WeakMap()
export function isRefused(numbers, id) {
  if (!refusedIn.has(numbers)) refusedIn.set(numbers, new Set(refusalsOf(numbers, one => one.minute).flatMap(one => [one.into, `${one.from} → ${one.into}`])))
  return refusedIn.get(numbers).has(id)
}

// tone: as a level, but also raised by endpoints that are down.
export function condition(s, numbers) {
  const [level, all, failed, , up, total] = numbers.services[s.i]
  if (level === 2 && failed) return { tone: 2, words: 'Calls fail' }
  if (level && isRefused(numbers, s.id)) return { tone: level, words: 'Calls are refused' }
  if (up < total) return { tone: Math.max(1, level), words: up ? 'Endpoints are down' : 'No endpoint is up' }
  if (level) return { tone: level, words: level === 2 ? 'Calls fail' : 'At risk' }
  return { tone: 0, words: s.kind === 'service' && !total ? s.out.length ? 'Only makes calls' : 'No endpoint' : all ? 'Healthy' : 'Idle' }
}

// The one figure that matters most of a service or a call; null where all is well.
export const trouble = (numbers, id, level, failed) => level === 2 && failed ? `${percent(failed)} fail` : level && isRefused(numbers, id) ? 'refused' : null
export const figure = (numbers, id, level, failed, p99) => trouble(numbers, id, level, failed) ?? bucket(p99)

const reasons = {
  denied: 'denied by a policy', invalid_token: 'invalid token', mtls_required: 'plaintext at a STRICT port', no_route: 'no route', registry_only: 'blocked by REGISTRY_ONLY',
  protocol_error: 'invalid HTTP', flood: 'a flood of HTTP/2 frames', rate_limited: 'rate limit',
  filter_denied: 'denied by a filter', filter_failed: 'a filter or authorizer fails',
}
export const reasonOf = one => Object.hasOwn(reasons, one.reason) ? reasons[one.reason] : one.reason

export function refusals(list, mesh, most) {
  const party = id => mesh.byId.has(id) ? h('a', { href: to('service', { name: id }) }, short(id)) : short(id)
  return h('ul', { class: 'refusals' }, list.slice(0, most).map(one => h('li', { key: `${one.from} ${one.into} ${one.reason}`, class: one.minute ? 'now' : '' },
    h('b', null, party(one.from), one.into === 'unknown' ? null : [' → ', party(one.into)]),
    h('span', null, one.minute ? `${one.minute}/min` : `${one.all} earlier`), h('small', { title: one.detail }, reasonOf(one)))),
  list.length > most ? h('li', null, h('small', null, `and ${list.length - most} more: `, h('code', null, 'mesh-node top'))) : null)
}
