// The layout of layout.js for dozens of lines, in a room that it fills.
import { layers, settle, sum, untangle } from './layout.js'
import { smooth } from './lines.js'

// Lines to one box join where they pass a layer, so a line is followed by its end. Boxes without a line stand in rows below.
export function flowing(boxes, calls, { width, height, unit, gapMin }) {
  const index = new Map(boxes.map((box, i) => [box.id, i]))
  const edges = calls.map(call => ({ from: index.get(call.from), to: index.get(call.to) })), layer = shortened(layers(boxes, edges), edges)
  const items = boxes.map((box, i) => ({ layer: layer[i], long: box.width, wide: box.height, left: [], right: [], real: true })), lanes = new Map()
  for (const edge of edges) {
    const [a, b] = layer[edge.from] <= layer[edge.to] ? [edge.from, edge.to] : [edge.to, edge.from]
    edge.way = [a]
    for (let l = layer[a] + 1; l < layer[b]; l++) {
      const key = `${edge.to} ${l}`
      if (!lanes.has(key)) lanes.set(key, items.push({ layer: l, wide: 0, left: [], right: [], real: false }) - 1)
      edge.way.push(lanes.get(key))
    }
    edge.way.push(b)
    for (let i = 1; i < edge.way.length; i++) if (!items[edge.way[i - 1]].right.includes(edge.way[i])) {
      items[edge.way[i - 1]].right.push(edge.way[i])
      items[edge.way[i]].left.push(edge.way[i - 1])
    }
  }
  const columns = [], alone = []
  items.forEach((item, i) => item.left.length + item.right.length ? (columns[item.layer] ||= []).push(i) : alone.push(item))
  const order = swapped(untangle(columns.filter(Boolean), items), items), longs = order.map(column => Math.max(0, ...column.map(i => items[i].long ?? 0)))
  // The spare width goes to the gaps with the most lines.
  const passing = order.map(column => sum(column.map(i => items[i].right.length))), spare = Math.max(0, width - sum(longs) - gapMin * (order.length - 1))
  let x = 0
  order.forEach((column, n) => {
    for (const i of column) Object.assign(items[i], { x, long: longs[n] })
    x += longs[n] + (n === order.length - 1 ? 0 : gapMin + Math.min(20 * unit, spare * passing[n] / sum(passing)))
  })
  const wide = Math.max(x, alone.length ? width : 0), below = shelve(alone, wide, unit), high = fill(order, items, height - below, unit)
  for (const item of alone) item.y += high
  return { width: wide, height: high + below, lines: smooth(edges, items),
    spots: boxes.map((_, i) => ({ x: items[i].x, y: items[i].y - items[i].wide / 2, width: items[i].long, height: items[i].wide })) }
}

// A box with more calls than callers moves up to the boxes that it calls.
function shortened(layer, edges) {
  for (const i of layer.map((_, i) => i).sort((a, b) => layer[b] - layer[a])) {
    const others = edges.filter(edge => edge.from === i || edge.to === i).map(edge => layer[edge.from === i ? edge.to : edge.from])
    const right = others.filter(l => l > layer[i])
    if (right.length * 2 > others.length) layer[i] = Math.min(...right) - 1
  }
  return layer
}

// Neighbours in a layer change places while that saves crossings.
function swapped(columns, items) {
  const rank = []
  for (const column of columns) column.forEach((i, n) => { rank[i] = n })
  const crossed = (a, b) => sum(['left', 'right'].flatMap(side => items[a][side].map(i => items[b][side].filter(j => rank[j] < rank[i]).length)))
  for (let turn = 0, moved = true; moved && turn < 40; turn++) {
    moved = false
    for (const column of columns) for (let n = 1; n < column.length; n++) {
      const [a, b] = [column[n - 1], column[n]], gain = crossed(a, b) - crossed(b, a)
      if (gain < 0 || !gain && (turn % 2 || !crossed(a, b))) continue // An even swap may open the way to a better one.
      column[n - 1] = b; column[n] = a; rank[b] = n - 1; rank[a] = n
      moved = true
    }
  }
  return columns
}

// Spreads each layer over the height, or over as much as the fullest needs, which is returned.
function fill(columns, items, height, unit) {
  const solid = column => sum(column.map(i => items[i].wide))
  const weights = column => column.map((i, n) => !n ? 0 : items[i].real && items[column[n - 1]].real ? 1 : 0.8)
  const high = Math.max(height, ...columns.map(column => solid(column) + sum(weights(column)) * 0.6 * unit))
  const aparts = columns.map(column => {
    const each = weights(column), space = Math.max(0.6 * unit, Math.min(5 * unit, (high - solid(column)) / (sum(each) + 1) * 0.85))
    return column.map((i, n) => n ? (items[i].wide + items[column[n - 1]].wide) / 2 + each[n] * space : 0)
  })
  for (const column of columns) column.forEach((i, n) => { items[i].y = high * (n + 0.5) / column.length })
  for (let turn = 0; turn < 30; turn++) columns.forEach((column, c) => {
    const wish = column.map(i => { const near = [...items[i].left, ...items[i].right]; return sum(near.map(j => items[j].y)) / near.length })
    let low = items[column[0]].wide / 2, rest = sum(aparts[c]) + items[column.at(-1)].wide / 2
    settle(wish, column.map(i => items[i].real ? 1 : 3), aparts[c]).forEach((y, n) => {
      low += aparts[c][n]; rest -= aparts[c][n]
      items[column[n]].y = Math.max(low, Math.min(high - rest, y))
    })
  })
  return high
}

// Puts boxes in rows, and returns the height of these with the distance above them.
function shelve(boxes, width, unit) {
  const row = Math.max(0, ...boxes.map(box => box.wide)) + 0.8 * unit
  let x = 0, y = unit + row
  for (const box of boxes) {
    if (x && x + box.long > width) { x = 0; y += row }
    Object.assign(box, { x, y: y - box.wide / 2 })
    x += box.long + 0.8 * unit
  }
  return boxes.length ? y : 0
}
