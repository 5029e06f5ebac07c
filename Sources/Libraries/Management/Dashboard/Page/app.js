// Starts the page: asks the node every two seconds, draws the frame around the views, and follows the address.
import { ask, Ended, enter } from './api.js'
import { h, render } from './dom.js'
import { count, lasting, rate, when } from './format.js'
import { icon, levels, marked, steady } from './parts.js'
import { place, to } from './place.js'
import { finder } from './finder.js'
import { drawWith, keep, keyOf, redraw, state } from './state.js'
import { map } from './map.js'
import { services } from './services.js'
import { service } from './service.js'
import { nodes } from './nodes.js'
import { gateways } from './gateways.js'
import { config } from './config.js'
import { ask as question } from './question.js'

const views = { map, services, service, gateways, nodes, config, ask: question }
const tabs = [['map', 'Map'], ['services', 'Services'], ['gateways', 'Gateways'], ['nodes', 'Nodes'], ['config', 'Configuration'], ['ask', 'Explain']]
const view = () => views[state.place.view] || map

// Each view names what it needs: [path, arguments, true if once is enough]. It reads the answers from state.got.
async function fetchAll(everything) {
  try {
    const wanted = view().needs(state.place.args).filter(([path, args, once]) => everything || !once || !(keyOf(path, args) in state.got))
    const [now, ...answers] = await Promise.all([ask('now'), ...wanted.map(([path, args, , body]) => ask(path, args, body))])
    const numbers = answers[wanted.findIndex(([path]) => path === 'numbers')], known = answers[wanted.findIndex(([path]) => path === 'shape')] || state.got.shape
    const shape = known && known.shape !== (numbers || now).shape ? await ask('shape') : known
    if (numbers && shape && numbers.shape !== shape.shape) return // They are of two moments: the next turn asks again.
    if (state.now && now.revision !== state.now.revision) for (const key in state.got) if (/^(config|object|change)/.test(key)) delete state.got[key]
    state.now = now
    wanted.forEach(([path, args], i) => { state.got[keyOf(path, args)] = answers[i] })
    if (shape && shape !== state.got.shape) { state.got.shape = shape; if (!numbers) delete state.got.numbers }
    state.lost = state.ended = null
  } catch (error) {
    if (error instanceof Ended) state.ended = true
    else state.lost ||= Date.now()
  }
  redraw()
}

// A long sentence would be cut off anywhere. So the banner ends after its last clause that fits, and the details have all of it.
function headline(text) {
  const room = Math.max(60, (state.width / state.em - 26) * 1.7)
  const ends = [...text.matchAll(/[;:] |$/g)].map(end => end.index)
  return text.slice(0, ends.findLast(end => end <= room) ?? ends[0])
}

function verdict() {
  const { now, lost } = state
  if (lost) return h('div', { class: 'verdict broken', role: 'alert' },
    h('p', { class: 'said' }, icon('broken'), h('strong', null, 'This node does not answer.'), h('span', { class: 'facts' }, 'Last contact ', when(lost))))
  if (!now) return h('div', { class: 'verdict' })
  // Consequences stand right below their cause.
  const [first, ...more] = now.problems.flatMap(problem => [problem, ...problem.consequences.map(other => ({ ...other, text: `As a result: ${other.text}`, remedy: null }))])
  if (!first) return h('div', { class: 'verdict fine' }, h('p', { class: 'said' }, icon('fine'), h('strong', null, 'No problem found.'),
    h('span', { class: 'facts' }, `${count(now.services, 'service')} on ${count(now.nodes, 'node')}, ${rate(now.rate)} incoming, revision ${now.revision}`)))
  const line = (problem, text) => [icon(levels[problem.level]), h('strong', null, marked(text)), h('span', { class: 'facts' }, lasting(problem.since))]
  return h('div', { class: `verdict ${levels[first.level]}` },
    h('a', { class: 'said', href: '#' + first.link }, line(first, headline(first.text)), h('span', { class: 'see' }, 'See the cause', icon('on'))),
    h('details', { class: 'more', open: state.local.more, ontoggle: event => keep('more', event.target.open) },
      h('summary', null, more.length ? `${more.length} more` : 'Details', icon('more')),
      h('ul', null, [first, ...more].map((problem, i) => h('li', { key: i, class: levels[problem.level] }, h('a', { href: '#' + problem.link }, line(problem, problem.text)),
        problem.remedy ? h('p', { class: 'remedy' }, marked(problem.remedy)) : null)))))
}

function frame(content) {
  const { now, place: { view: at } } = state, tab = at === 'service' ? 'services' : at
  return [
    h('header', { key: 'top' },
      h('a', { class: 'product', href: '#map', 'aria-label': 'mesh-node' }, h('b', null, 'mesh-node')),
      h('a', { class: 'cluster', href: '#map' }, h('b', null, now?.cluster || ' '), h('span', null, now ? `${now.isReadOnly ? 'read-only, ' : ''}seen from ${now.node}` : ' ')),
      h('nav', { 'aria-label': 'Views' }, tabs.map(([id, name]) => h('a', { key: id, href: `#${id}`, 'aria-current': id === tab ? 'page' : null }, name))),
      finder(), h('button', { class: 'live', type: 'button', 'aria-pressed': String(state.paused), 'aria-label': 'Pause', title: 'Pause or resume updates',
        onclick: () => { state.paused = !state.paused; redraw() } }, state.paused ? 'Paused' : 'Live')),
    h('div', { key: 'verdict', class: 'holder' }, verdict(), now?.trial ? h('p', { class: 'trial', title: now.trial }, now.trial) : null),
    h('main', { key: 'main', id: 'main', class: `${(state.shown || state.place).view} ${state.lost ? 'stale' : ''}` }, content),
    h('p', { key: 'told', class: 'told', role: 'status' }, state.lost ? '' : now ? announced(now.problems[0]) : ''),
  ]
}

// Who has no session is told how to get one; the node says nothing else.
const closed = () => h('main', { key: 'closed', class: 'closed' }, h('h1', { tabindex: -1 }, state.now ? 'Your session has ended' : 'Open this page from a terminal'),
  h('p', null, 'On the host of this node, type'), h('pre', null, h('code', null, `mesh-node dashboard${state.now ? ` --node ${state.now.node}` : ''}`)),
  h('p', { class: 'sub' }, 'It opens this page for whoever may use the node. A session ends after twelve idle hours, or after a day.'))

let content = null, drawnAt = null
function draw() {
  if (state.ended) { document.title = 'mesh'; return render(document.body, closed()) }
  const current = view(), ready = current.needs(state.place.args).every(([path, args]) => keyOf(path, args) in state.got)
  if (ready) { content = current.draw(state.place.args); state.shown = state.place }
  render(document.body, frame(content))
  const wrong = state.now?.problems.length
  document.title = `${wrong ? `(${wrong}) ` : ''}${current.title(state.place.args)} · ${state.now?.cluster || 'mesh'}`
  if (ready && drawnAt !== null && drawnAt !== state.place.view) document.querySelector('h1')?.focus({ preventScroll: true })
  if (ready && drawnAt !== state.place.view) { drawnAt = state.place.view; scrollTo(0, 0) }
}

// A screen reader says a problem once, and not again whenever the numbers in its sentence change.
const announced = problem => steady('told', `${problem?.code} ${problem?.link}`, () => problem?.text || 'No problem found', Infinity)

function measure() {
  state.width = document.documentElement.clientWidth
  state.height = innerHeight
  state.em = parseFloat(getComputedStyle(document.documentElement).fontSize)
}

drawWith(draw)
addEventListener('resize', () => { measure(); redraw() })
addEventListener('hashchange', async () => {
  await enter().catch(() => {}) // A new address from the terminal, in a page that is open.
  state.place = place(); state.hover = null; fetchAll(false)
})
addEventListener('keydown', event => { if (event.key === 'Escape' && state.place.view === 'map' && !event.defaultPrevented && location.hash !== '#map') location.hash = to('map') })
measure()
await enter().catch(() => {})
state.place = place()
fetchAll(false)
setInterval(() => { if (!state.paused && !document.hidden) fetchAll(false) }, 1800) // What dies is seen within two seconds.
addEventListener('visibilitychange', () => { if (!document.hidden && !state.paused) fetchAll(false) })
