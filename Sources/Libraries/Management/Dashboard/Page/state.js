// What the page knows. Views read it and call redraw(); nothing else holds data.
import { place } from './place.js'

export const state = {
  place: place(), shown: null, now: null, shape: null, numbers: null, got: {}, paused: false, lost: null, ended: null, hover: null, local: {},
  width: innerWidth, height: innerHeight, em: 14,
}
// Answers are kept by what was asked.
export const keyOf = (path, args = {}) => path + (Object.keys(args).length ? ' ' + JSON.stringify(args) : '')
export const got = (path, args) => state.got[keyOf(path, args)]

let draw = () => {}, waiting = false
export const drawWith = f => { draw = f }
export function redraw() {
  if (waiting) return
  waiting = true
  requestAnimationFrame(() => { waiting = false; draw() })
}
// A change of what the user has typed, opened or moved, kept for as long as the page is open.
export function keep(name, value) { state.local[name] = value; redraw() }
