// Small pieces that several views use.
import { h } from './dom.js'
import { time, when } from './format.js'
import { to } from './place.js'

export const levels = ['', 'risk', 'broken']

const shapes = {
  lock: 'M5.5 7V5a2.5 2.5 0 0 1 5 0v2M4 7.5h8v5.5H4ZM5 9h6M5 10.3h6M5 11.6h6', open: 'M8.5 7.5V4a2.8 2.8 0 0 1 5.6 0v1.5M2 7.5h8V13H2Z', fine: 'm3.5 8.5 3 3 6-7',
  risk: 'M8 2.5 14.5 13.5H1.5ZM8 6.5v3.2M8 11.6v.2', broken: 'M8 1.8 14.2 8 8 14.2 1.8 8ZM8 5v3.6M8 10.6v.2', more: 'm4 6 4 4 4-4', on: 'M3 8h10M9 4l4 4-4 4', none: 'M4 8h8',
}
const drawn = {}
export const icon = name => drawn[name] ||= h('svg', { class: `icon ${name}`, viewBox: '0 0 16 16', 'aria-hidden': 'true' }, h('path', { d: shapes[name] }))

export const badge = (level, text) => h('span', { class: `badge ${levels[level] || 'calm'}` }, icon(levels[level] || 'fine'), text)
// Messages put the names of fields between backticks.
export const marked = text => text.split('`').map((part, i) => i % 2 ? h('code', null, part) : part)
export const objectLink = (id, text = id) => id ? h('a', { href: to('config', { object: id }) }, text) : '–'
export const serviceLink = (id, name) => h('a', { href: to('service', { name: id }) }, name)

const kindOf = column => [].concat(column)[1] || ''
export const row = (columns, { key, cells, level }) => h('tr', { key, class: levels[level || 0] },
  cells.map((cell, i) => h(i ? 'td' : 'th', { scope: i ? null : 'row', class: kindOf(columns[i]) }, cell)))
export function table(caption, columns, rows, more = {}) {
  return h('div', { class: `table ${more.class || ''}`, tabindex: 0, role: 'region', 'aria-label': caption }, h('table', { 'aria-rowcount': more.rows },
    h('thead', null, h('tr', null, columns.map(column => h('th', { scope: 'col', class: kindOf(column) }, [].concat(column)[0])))),
    h('tbody', null, rows.map(one => one.name ? one : row(columns, one)))))
}

// A list keeps its order while numbers change. It is sorted when what marks it changes (something breaks or heals), else once a minute.
const kept = new Map()
export function steady(name, mark, sort, seconds = 60) {
  const old = kept.get(name)
  if (old?.mark === mark && Date.now() - old.at < seconds * 1000) return old.list
  const list = sort()
  kept.set(name, { mark, at: Date.now(), list })
  return list
}

// A change line by line. Long stretches that stay are left out.
export function difference({ id, action, lines }) {
  const same = lines.every(line => line[0] === ' ')
  const close = lines.map((_, i) => lines.slice(Math.max(0, i - 4), i + 5).some(line => same || line[0] !== ' ')), shown = []
  lines.forEach(([mark, text], i) => {
    if (close[i]) shown.push(h('span', { class: mark === '+' ? 'new' : mark === '-' ? 'old' : '' }, h('i', null, mark), text + '\n'))
    else if (close[i - 1] || i === 0) shown.push(h('span', { class: 'left-out' }, '⋯\n'))
  })
  return h('figure', { class: 'code', key: id }, h('figcaption', null, objectLink(id), h('span', null, same ? '' : action)),
    h('pre', { tabindex: 0, 'aria-label': `${action} ${id}` }, shown))
}
// What is doubtful about a change, before it is made.
export const cautions = plan => (plan.warnings || []).map((text, i) => h('p', { class: 'risk ignored', key: `warning ${i}` }, icon('risk'), text))
// What became of a change that was made.
export const outcome = done => done.error || [`Revision ${done.revision} is served by ${done.served.join(', ') || 'no node yet'}, after ${time(done.after)}.`, ...done.missing].join(' ')
export const byLine = change => [`revision ${change.revision}, `, change.author, change.time ? [', ', when(change.time)] : null]
