// One service: how it does, what decides where its requests go, and the way to shift them between versions.
import { ask } from './api.js'
import { changeMarks, chart } from './chart.js'
import { condition, figure, reasonOf, refusalsOf } from './condition.js'
import { h } from './dom.js'
import { bucket, lasting, percent, rate, span, time, when } from './format.js'
import { badge, cautions, difference, icon, levels, marked, objectLink, outcome, serviceLink, table } from './parts.js'
import { callId } from './panel.js'
import { read } from './picture.js'
import { to } from './place.js'
import { release } from './release.js'
import { got, keep, keyOf, state } from './state.js'

export const service = {
  title: ({ name }) => name?.split('/').at(-1) || 'Service',
  needs: ({ name = '' }) => [['shape', {}, true], ['numbers', {}], ['service', { name }]],
  draw({ name = '' }) {
    const s = got('service', { name })
    if (!s) return [h('h1', { tabindex: -1 }, 'No such service'),
      h('p', { class: 'empty' }, name || 'The URL names no service', '. It may have been withdrawn. ', h('a', { href: to('services') }, 'All services'))]
    const failed = s.failures.filter(isFailed), slow = s.failures.filter(one => !isFailed(one))
    const marks = changeMarks(s.changes), problems = state.now.problems.filter(problem => [problem, ...problem.consequences].some(one => one.service === s.id))
    const own = read(state.got.shape).byId.get(s.id), { tone, words } = own ? condition(own, state.got.numbers) : { tone: s.level, words: 'New' }
    const refused = refusalsOf(state.got.numbers, one => one.into === s.id || one.from === s.id), calls = s.isTCP ? 'Connections' : 'Requests'
    const share = state.width < 1100 || s.isTCP ? 0.45 : 0.22
    const one = (title, values, write, more = {}) => chart({ title, lines: [{ name: title, values, ...more }], write, marks, share, tall: true, ...s.series, ...more })
    return [
      h('div', { class: 'bar', key: 'bar' }, h('h1', { tabindex: -1 }, s.name), h('p', { class: 'hint' }, s.port ? `${s.host}:${s.port}` : s.host),
        badge(tone, words),
        h('a', { class: 'end', href: to('map', { focus: s.id }) }, 'On the map'),
        s.isTCP ? null : h('a', { href: to('ask', { url: `http://${s.name}${s.port ? `:${s.port}` : ''}/` }) }, 'Explain a request')),
      release(s),
      h('section', { class: `charts ${s.isTCP ? 'pair' : ''}`, key: 'charts', 'aria-label': 'Last 15 minutes' },
        one(calls, s.series.rate, rate), one('Failures', s.series.failed, percent, { kind: 'failures', least: 5 }),
        s.isTCP ? null : chart({ title: 'Latency, p99 and p50', lines: [{ name: 'p99', values: s.series.p99 }, { name: 'p50', values: s.series.p50 }], write: bucket, scale: time, marks, share,
          tall: true, ...s.series }),
        s.isTCP ? null : one('Active requests', s.series.busy, n => `${n < 10 ? n.toFixed(1) : Math.round(n)} requests`)),
      h('section', { key: 'why', class: `why ${levels[s.level]}` },
        problems.length || failed.length ? null : refused.length ? h('p', null, 'The mesh has refused calls in the last 15 minutes.')
          : s.series.failed.some(Boolean) ? h('p', null, `${calls} have failed in the last 15 minutes.`) : h('p', null, icon('fine'), `No call failed in ${knownSpan(s.series)}.`),
        problems.map((problem, i) => h('p', { key: i }, icon('on'), h('a', { href: '#' + problem.link }, marked(problem.text)), ', ', lasting(problem.since),
          problem.remedy ? h('span', { class: 'remedy' }, marked(problem.remedy)) : null)),
        requests('Latest requests that failed or were refused: ', failed), requests('Latest slow ones: ', slow)),
      refused.length ? h('section', { key: 'refused' }, h('h2', null, 'Refused by the mesh'),
        table('Refused by the mesh', ['Caller', 'Service', 'Reason', 'Detail', ['Last minute', 'number'], ['15 minutes', 'number']],
          refused.map(one => ({ key: `${one.from} ${one.into} ${one.reason}`, level: one.minute ? 1 : 0,
            cells: [one.from, one.into, reasonOf(one), h('code', { title: one.detail }, one.detail), one.minute, one.all] })))) : null,
      s.kind === 'service' && !s.release?.isUnderWay ? versions(s) : null,
      s.kind === 'service' && !s.isTCP ? h('section', { key: 'routes' }, h('h2', null, 'Routes in force'), routes(s)) : null,
      s.routes.length && !s.isTCP ? byRoute(s.routes) : null,
      s.endpoints.length ? h('section', { key: 'endpoints' }, h('h2', null, 'Endpoints'),
        table('Endpoints', ['Workload', 'Address', 'Version', 'Node', 'Transport', 'Health', [calls, 'number'], ['Failures', 'number'], ...s.isTCP ? [] : [['p99', 'number']]],
          s.endpoints.map(e => ({ key: `${e.address} ${e.node} ${e.name}`, level: e.level,
            cells: [e.name || '–', h('code', null, e.address), e.version, h('a', { href: to('nodes', { node: e.node }) }, e.node), e.via, e.health, rate(e.rate), percent(e.failed),
              ...s.isTCP ? [] : [bucket(e.p99)]] })))) : null,
      h('div', { class: 'three', key: 'around' }, around(s),
        h('section', null, h('h2', null, 'Policies'),
          h('dl', { class: 'pairs' }, s.policies.map(p => h('div', { key: p.name }, h('dt', null, p.name),
            h('dd', null, p.value, p.object ? [h('br'), objectLink(p.object)] : null)))),
          s.ignored.map(one => h('p', { class: 'risk ignored', key: one.object }, icon('risk'), objectLink(one.object), ': ', one.message)))),
    ]
  },
}

const requests = (title, list) => list.length ? h('p', null, title, list.map((one, i) => [i ? ', ' : '',
  h('a', { href: to('ask', { id: one.id }), title: one.id }, `${one.method} ${one.path} ${one.status || 'no answer'}`), isFailed(one) ? ' ' : ` in ${time(one.took)}, `, when(one.time)]), '.') : null
const knownSpan = ({ wholeSince, step, rate }) => {
  const seconds = (Date.now() - wholeSince) / 1000
  return seconds >= step * rate.length ? 'the last 15 minutes' : `the last ${span(seconds)}, which is all that every node remembers`
}
const isFailed = one => !one.status || one.status >= 400

function routes(s) {
  if (!s.rules.length) return h('p', { class: 'sub' }, s.release ? 'No rule: the release decides between the versions.' : 'No rule: requests are spread over all versions.')
  return [h('p', { class: 'sub' }, 'The first that matches decides.'), h('ol', { class: 'rules' }, s.rules.map((rule, i) => h('li', { key: i },
    h('b', null, rule.name), h('span', null, rule.matches.length ? rule.matches.join(', or ') : 'every request'),
    h('span', null, rule.split.map((part, n) => [n ? ', ' : '',
      h('span', { class: part.missing ? 'broken missing' : '' }, `${percent(part.percent)} to ${part.version}${part.missing ? ', which is not defined' : ''}`)])),
    h('span', { class: 'sub' }, rule.extras.join(', ')), objectLink(rule.object, rule.object))))]
}

function byRoute(list) {
  const columns = ['Route', ...['Requests', 'Retries', 'Failed attempts', '4xx', 'p99'].map(name => [name, 'number'])]
  return h('section', { key: 'by route' }, h('h2', null, 'Requests by route'), h('p', { class: 'sub' }, 'In the last minute, as the callers saw them.'),
    table('Requests by route', columns, list.map(one => ({ key: `route ${one.name}`,
      cells: [one.name || 'no rule', String(one.requests), String(one.retries), percent(one.failed), percent(one.clientErrors), bucket(one.p99)] }))))
}

function around(s) {
  const mesh = read(state.got.shape), { numbers } = state.got, own = mesh.byId.get(s.id)
  const list = (title, calls, end, none) => h('section', { key: title }, h('h2', null, title),
    calls.length ? h('ul', { class: 'rows' }, [...calls].sort((a, b) => mesh.shape.calls[a][end] - mesh.shape.calls[b][end]).slice(0, 12).map(i => {
      const other = mesh.services[mesh.shape.calls[i][end]], [all, failed, p99, , level] = numbers.calls[i]
      return h('li', { key: other.id, class: ['', 'risk', 'broken'][level] }, serviceLink(other.id, other.name), h('span', null, rate(all)),
        h('span', null, figure(numbers, callId(mesh, i), level, failed, p99)))
      }), calls.length > 12 ? h('li', null, h('a', { href: to('map', { focus: s.id }) }, `and ${calls.length - 12} more, on the map`)) : null) : h('p', { class: 'sub' }, none))
  return own ? [list('Called by', own.into, 0, 'Nobody in the last 15 minutes'), list('Calls', own.out, 1, 'Nobody in the last 15 minutes')] : null
}

// Weights: what one version gets or gives up is shared by the others as they stand to each other.
export function balance(weights, name, value) {
  const others = Object.keys(weights).filter(other => other !== name), rest = 100 - value, sum = others.reduce((all, other) => all + weights[other], 0)
  const now = { ...weights, [name]: value }
  let left = rest
  others.forEach((other, i) => {
    const part = sum ? weights[other] / sum * rest : i ? 0 : rest
    now[other] = i === others.length - 1 ? left : Math.min(left, Math.round(part))
    left -= now[other]
  })
  return now
}

// Weights are whole percents; what is left over by rounding goes to the largest.
export function whole(shares) {
  if (!Object.keys(shares).length) return {}
  const sum = Object.values(shares).reduce((all, share) => all + share, 0) || 1, names = Object.keys(shares)
  const round = Object.fromEntries(names.map(name => [name, Math.round(shares[name] / sum * 100)]))
  const most = names.reduce((a, b) => shares[b] > shares[a] ? b : a)
  round[most] += 100 - Object.values(round).reduce((all, share) => all + share, 0)
  return round
}

function versions(s) {
  const key = `weights ${s.id}`, edit = state.local[key] || {}, at = Math.min(edit.rule ?? s.rules.length - 1, s.rules.length - 1), rule = s.rules[at]
  // An HTTPRoute sends to Services, which are no versions of this one. The node names those without a share.
  const names = rule?.object?.startsWith('HTTPRoute') ? edit.backends || rule.split.map(part => part.version) : s.versions.map(v => v.name)
  const shared = rule?.split.some(part => names.includes(part.version)) // Else equal shares.
  const live = whole(Object.fromEntries(names.map(name => [name, shared ? rule.split.find(part => part.version === name)?.percent || 0 : 1])))
  const isCalled = s.series.rate.slice(-6).some(Boolean) || s.versions.length < 2
  const weights = edit.weights || live, changed = names.some(name => weights[name] !== live[name]),
    several = names.length > 1 && !s.isTCP, // The weights that the page writes are those of HTTP routes.
    mayChange = !state.now?.isReadOnly
  const question = weights => ({ service: s.id, origin: rule?.origin, weights })
  const look = async next => {
    keep(key, { ...edit, done: null, ...next })
    const wanted = state.local[key], origin = s.rules[wanted.rule ?? at]?.origin
    await new Promise(on => setTimeout(on, 120)) // Where a slider rests, not each place that it passes.
    if (state.local[key] !== wanted) return
    const plan = await ask('weights', {}, { service: s.id, origin, weights: wanted.weights }).catch(() => ({ error: 'The node does not answer.' }))
    if (state.local[key] === wanted) keep(key, { ...wanted, plan, backends: plan.backends || wanted.backends })
  }
  if (mayChange && !edit.asked && rule && (several || rule.object?.startsWith('HTTPRoute'))) look({ asked: true }) // The YAML as it is, once.
  const apply = async () => {
    keep(key, { ...edit, busy: true })
    const done = await ask('weights', {}, { ...question(weights),
      revision: edit.plan.revision }).catch(() => ({ error: 'The node does not answer. Look at the history before you try again.' }))
    state.got[keyOf('service', { name: s.id })] = await ask('service', { name: s.id })
    look({ asked: true, busy: false, done, weights: done.error && weights })
  }
  const slider = name => h('label', { class: 'weight' },
    h('input', { type: 'range', min: 0, max: 100, value: String(weights[name]), 'aria-label': `Weight of ${name}`, 'aria-valuetext': `${weights[name]} percent`,
      oninput: event => look({ asked: true, weights: balance(weights, name, Number(event.target.value)) }) }),
    h('output', { class: weights[name] !== live[name] ? 'changed' : '' }, percent(weights[name])))
  const { plan, done } = edit, ready = changed && plan?.diffs?.length && !edit.busy
  return h('section', { class: 'two', key: 'versions' },
    h('div', null, h('h2', null, 'Versions'), s.rules.length > 1 ? h('label', { class: 'sub' }, 'Weights in route ',
      h('select', { value: String(at), onchange: event => look({ asked: true, rule: Number(event.target.value), weights: undefined, backends: undefined }) },
        s.rules.map((r, i) => h('option', { key: i, value: i, selected: i === at }, r.name)))) : h('p', { class: 'sub' },
        rule ? `Weights in route ${rule.name}` : several ? `No route yet${mayChange ? ': moving a weight makes one' : ''}` : names.length > 1 ? 'Weights of connections are set by a tcp route'
          : names.length ? 'All calls go to the one version' : 'No workload is behind this service'),
      table('Versions', ['Version', ['Current share', 'number'], ['Endpoints up', 'number'], 'Weight'],
        names.map(name => {
          const v = s.versions.find(v => v.name === name)
          return { key: name, level: v && v.up < v.all ? 1 : 0,
            cells: [name || 'no version', v && isCalled ? percent(v.share) : '–', v ? `${v.up} of ${v.all}` : '–', several ? mayChange ? slider(name) : percent(live[name]) : names.length > 1 ? '–' : percent(100)] }
        }))),
    several && mayChange ? h('div', { class: 'change' }, h('h2', null, changed ? 'This would change' : 'As configured'),
      h('div', { class: 'room' }, plan?.error ? h('p', { class: 'broken said-no' }, icon('broken'), plan.error) : (changed || rule) && plan?.diffs ? [cautions(plan), plan.diffs.map(difference)]
        : rule ? null : h('p', { class: 'sub' }, 'No rule splits requests among the versions, so they are balanced over all endpoints. Move a weight to see the rule that it needs.')),
      h('p', { class: 'actions' }, h('button', { class: 'button main', type: 'button', disabled: !ready, onclick: apply }, 'Apply'),
        h('button', { class: 'button', type: 'button', disabled: !changed, onclick: () => look({ asked: true, weights: undefined }) }, 'Reset'),
        h('span', { role: 'status', class: done?.error || done?.missing?.length ? 'broken' : '' }, done ? outcome(done) : changed && plan?.revision ? `on revision ${plan.revision}` : ''))) : null)
}
