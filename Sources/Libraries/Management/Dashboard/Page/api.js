// Asks the node that serves the page. A session is a cookie, which the browser keeps, and a key, which only this page knows.

export class Ended extends Error {} // There is no session, or it is over.

async function send(path, args, body) {
  const answer = await fetch(`api/${path}?${new URLSearchParams(args || {})}`, {
    cache: 'no-store', signal: AbortSignal.timeout(body === undefined ? 5000 : 20000),
    headers: { 'x-mesh-session': localStorage.getItem('session') || '', ...(body === undefined ? {} : { 'content-type': 'application/json' }) },
    ...(body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) }),
  })
  if (answer.status === 401) throw new Ended()
  return answer
}

// The answer; to what was sent with a body perhaps { error }, in the node's own words.
export async function ask(path, args, body) {
  const answer = await send(path, args, body)
  if (answer.ok) return answer.json()
  if (body === undefined) throw new Error(`${answer.status} ${answer.statusText}`)
  const { message, findings = [] } = await answer.json()
  return { error: [message, ...findings.filter(f => f.level === 'error').map(f => f.message + (f.hint ? ` (${f.hint})` : ''))].join(': ') }
}

// The command prints an address with a code that opens a session once. It leaves the address at once, and the history.
export async function enter() {
  const code = location.hash.match(/^#code=(\w+)$/)?.[1]
  if (!code) return
  history.replaceState(null, '', '#map')
  const answer = await send('session', {}, code)
  localStorage.setItem('session', (await answer.json()).key)
}
