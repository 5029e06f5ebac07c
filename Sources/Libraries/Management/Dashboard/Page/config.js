// Configuration: what is there, what is wrong with it, how it came to be, and the way back.
import { ask } from './api.js'
import { h } from './dom.js'
import { count, when } from './format.js'
import { byLine, difference, icon, levels, outcome } from './parts.js'
import { adjust, to } from './place.js'
import { got, keep, state } from './state.js'

export const config = {
  title: ({ object, revision }) => object || (revision ? `Revision ${revision}` : 'Configuration'),
  needs: ({ object, revision }) => [['config', {}, true], ...(object ? [['object', { id: object }, true]] : []), ...(revision ? [['change', { revision }, true]] : [])],
  // Asked anew when the revision is another.
  draw(args) {
    const { objects, history } = got('config'), past = args.revision || args.tab === 'history'
    const found = objects.filter(o => o.findings.length), list = (args.q ? objects.filter(o => o.id.toLowerCase().includes(args.q.toLowerCase())) : objects)
    const tab = (id, text, on) => h('a', { href: to('config', id ? { tab: id } : {}), 'aria-current': on ? 'page' : null }, text)
    return [
      h('div', { class: 'bar', key: 'bar' }, h('h1', { tabindex: -1 }, 'Configuration'),
        h('p', { class: 'tabs' }, tab('', `Objects, ${objects.length}`, !past), tab('history', `History, ${history.length}`, past)),
        past ? null : h('input', { class: 'filter', type: 'search', value: args.q || '', placeholder: 'Filter objects', 'aria-label': 'Filter objects',
          oninput: event => adjust({ q: event.target.value }) })),
      h('div', { class: `beside ${args.object || args.revision ? 'picked' : ''}`, key: past ? 'history' : 'objects' },
        past ? h('ol', { class: 'choose' }, history.map(c => h('li', { key: c.revision },
          h('a', { href: to('config', { revision: c.revision }), 'aria-current': String(c.revision) === args.revision ? 'true' : null },
            h('b', null, `Revision ${c.revision}`), h('span', { class: 'figure' }, c.time ? when(c.time) : ''), h('small', null, changed(c)), h('small', null, c.author)))))
          : h('ul', { class: 'choose' }, [...list].sort((a, b) => worst(b) - worst(a)).slice(0,
          200).map(o => h('li', { key: o.id }, h('a', { href: to('config', { q: args.q, object: o.id }), class: levels[worst(o)],
            'aria-current': o.id === args.object ? 'true' : null },
            h('b', null, nameOf(o.id)), h('span', { class: 'figure' }, worst(o) ? [icon(levels[worst(o)]), count(o.findings.length, 'warning')] : ''),
            h('small', null, kindOf(o.id))))), list.length > 200 ? h('li', null, h('p', null, `${list.length - 200} more: filter to see them`)) : null),
        h('div', { class: 'shown' }, args.revision ? revision(got('change', { revision: args.revision }),
          history) : args.object ? object(got('object', { id: args.object })) : past ? h('p', { class: 'sub' },
            'Choose a revision to see what it changed.') : summary(found))),
    ]
  },
}

// `VirtualService default/reviews`; what belongs to no namespace has no slash.
const nameOf = id => id.split(/[ /]/).at(-1), kindOf = id => id.slice(0, -nameOf(id).length - 1)
const worst = o => Math.max(0, ...o.findings.map(f => f.level))
const changed = ({ changes, count }) => count > 2 ? `${changes[0].action} ${changes[0].id} and ${count - 1} more` : changes.map(c => `${c.action} ${c.id}`).join(', ')

const summary = found => found.length ? [h('h2', null, `${count(found.length, 'object')} with warnings`),
  h('ul', { class: 'findings' }, [...found].sort((a,
    b) => worst(b) - worst(a)).flatMap(o => o.findings.map((f, i) => h('li', { key: o.id + i, class: levels[f.level] }, icon(levels[f.level]),
      h('a', { href: to('config', { object: o.id }) }, o.id), h('p', null, f.message, ' ', h('code', null, f.code))))))]
  : [h('h2', null, 'No warnings'), h('p', { class: 'sub' }, 'Choose an object to read it.')]

function object(o) {
  if (!o) return h('p', { class: 'sub' }, 'There is no such object any more.')
  const at = new Map(o.findings.map(f => [f.line, f]))
  return [h('h2', null, o.id), h('figure', { class: 'code numbered', key: o.id }, h('pre', { tabindex: 0, 'aria-label': o.id }, o.lines.map((line, i) => {
    const f = at.get(i + 1)
    return [h('span', { key: i, class: f ? levels[f.level] : '' }, h('i', null, String(i + 1)), line + '\n'),
      f ? h('span', { key: `${i} found`, class: `note ${levels[f.level]}` }, icon(levels[f.level]), f.message, ' ', f.code) : null]
    }))), h('h3', null, 'Changed by'), h('ul', { class: 'plain' },
      o.history.map(c => h('li', { key: c.revision }, h('a', { href: to('config', { revision: c.revision }) }, `Revision ${c.revision}`), ', ', c.author, c.time ? [', ', when(c.time)] : null)))]
}

function revision(c, history) {
  if (!c) return h('p', { class: 'sub' }, 'This revision is not in the history any more.')
  const key = `back ${c.revision}`, back = state.local[key], latest = history[0].revision === c.revision
  const look = async () => keep(key, { plan: await ask('rollback', {}, { to: c.before }).catch(() => ({ error: 'The node does not answer.' })) })
  const act = async () => {
    keep(key, { ...back, busy: true })
    const done = await ask('rollback', {}, { to: c.before, revision: back.plan.revision }).catch(() => ({ error: 'The node does not answer. Look at the history before you try again.' }))
    state.got.config = await ask('config')
    keep(key, { done })
  }
  return [h('h2', null, `Revision ${c.revision}`), h('p', { class: 'sub' }, byLine(c).slice(1)),
    c.before && !state.now?.isReadOnly ? h('div', { class: 'back' }, back?.done || back?.plan?.error ? h('p', { role: 'status', class: back.done?.error || back.plan?.error ? 'broken' : '' }, outcome(back.done || back.plan))
        : back?.plan ? [h('h3', null, back.plan.diffs.length ? `Rolling back to revision ${c.before} would change` : `Everything is as it was at revision ${c.before}`), back.plan.diffs.map(difference),
        back.plan.more ? h('p', { class: 'sub' }, `and ${back.plan.more} more objects`) : null,
        h('p', { class: 'actions' }, back.plan.diffs.length ? h('button', { class: 'button main', type: 'button', disabled: back.busy, onclick: act }, `Roll back from revision ${back.plan.revision} to ${c.before}`) : null,
          h('button', { class: 'button', type: 'button', onclick: () => keep(key, null) }, 'Cancel'))]
        : h('button', { class: 'button', type: 'button', onclick: look }, latest ? 'Undo this change' : `Roll back to revision ${c.before}`)) : null,
    back?.plan ? null : c.diffs.slice(0, 30).map(difference), c.diffs.length + c.more > 30 ? h('p', { class: 'sub' }, `and ${c.diffs.length + c.more - 30} more objects`) : null]
}
