// The latest release of a service: both versions side by side, the judge's sentence, and the way to end it.
import { ask } from './api.js'
import { h } from './dom.js'
import { bucket, percent, time } from './format.js'
import { badge, objectLink } from './parts.js'
import { to } from './place.js'
import { keep, keyOf, state } from './state.js'

const phases = { Initializing: 1, Waiting: 1, Failed: 2 }

export function release(s) {
  const r = s.release
  if (!r) return null
  const name = objectLink(`Canary ${r.namespace}/${r.name}`)
  if (!r.canary) return h('section', { key: 'release', class: 'release' }, h('h2', null, 'Release'),
    h('p', { class: 'sub' }, name, r.message ? `: ${r.message}.` : ` has had no release yet: ${r.primary.name} gets all requests.`))
  const reached = weight => r.phase === 'Succeeded' || r.isUnderWay && weight <= r.canary.weight
  return h('section', { key: 'release', class: 'release' },
    h('div', { class: 'bar' }, h('h2', null, `Release of ${r.canary.name}`), badge(phases[r.phase] || 0, r.phase), h('span', { class: 'end sub' }, name)),
    h('p', { class: 'sentence' }, r.message, '. ', r.failedRequest ? h('a', { href: to('ask', { id: r.failedRequest }) }, 'One of those requests') : null),
    h('div', { class: 'sides' }, side(s, r.primary, 'Primary', false), side(s, r.canary, 'Canary', r.doubt >= r.doubtMax / 4)),
    r.isUnderWay ? h('div', { class: 'course' },
      h('ol', { 'aria-label': 'Weights of the canary' }, [...r.weights, 100].map(weight =>
        h('li', { key: weight, class: reached(weight) ? 'reached' : '', 'aria-current': weight === r.canary.weight ? 'step' : null }, percent(weight)))),
      h('label', { class: 'sub' }, 'Failure score ', h('meter', { min: 0, max: r.doubtMax, low: r.doubtMax / 4, high: r.doubtMax * 0.7, optimum: 0, value: Math.min(r.doubt, r.doubtMax) }),
        ` ${r.doubt.toFixed(1)}; rollback at ${r.doubtMax}`)) : null,
    r.isUnderWay && !state.now?.isReadOnly ? actions(s) : null)
}

function side(s, one, role, isDoubted) {
  const part = count => `${count}${one.requests ? ` (${percent(count / one.requests * 100)})` : ''}`, slow = s.release.slowMilliseconds
  const pair = (name, value, tone = '') => h('div', { key: name, class: tone }, h('dt', null, name), h('dd', null, value))
  return h('div', { class: 'side', key: role }, h('h3', null, one.name, ' ', h('span', { class: 'sub' }, role), h('b', null, percent(one.weight))),
    h('div', { class: 'portion', 'aria-hidden': 'true' }, h('i', { style: { width: `${one.weight}%` } })),
    h('dl', { class: 'pairs' }, pair(s.isTCP ? 'Connections' : 'Requests', one.requests), pair('Failed', part(one.failures), isDoubted && one.failures ? 'risk' : ''),
      one.p50Milliseconds == null ? null : [pair('3xx', part(one.redirects)), pair('4xx', part(one.rejections)), pair('Median', bucket(one.p50Milliseconds))],
      slow ? pair(`Over ${time(slow)}`, part(one.slow), isDoubted && one.slow ? 'risk' : '') : null,
      pair('Healthy', `${one.healthyWorkloads} workload${one.healthyWorkloads === 1 ? '' : 's'}`, one.healthyWorkloads || !s.release.isUnderWay ? '' : 'risk')))
}

function actions(s) {
  const r = s.release, key = `release ${s.id} ${r.began}`, { asked, busy, error } = state.local[key] || {}
  const end = async verb => {
    keep(key, { busy: true })
    const done = await ask(verb, {}, { namespace: r.namespace, name: r.service }).catch(() => ({ error: 'The node does not answer. Look at the history before you try again.' }))
    if (done.release) state.got[keyOf('service', { name: s.id })] = { ...s, release: done.release }
    keep(key, { error: done.error })
  }
  const button = (name, text, onclick, more = '') => h('button', { key: name, class: `button ${name} ${more}`, type: 'button', disabled: busy, onclick }, text)
  // A promotion overrules the judge, so it takes a second click.
  return h('p', { class: 'actions' },
    button('promote', asked ? `Give ${r.canary.name} all requests now` : 'Promote', () => asked ? end('promote') : keep(key, { asked: true }), asked ? 'main' : ''),
    asked ? button('cancel', 'Cancel', () => keep(key, {})) : button('abort', 'Abort', () => end('abort')),
    h('span', { role: 'status', class: 'broken' }, error || ''))
}
