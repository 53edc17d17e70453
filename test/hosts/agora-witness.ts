// Agents that check every one of their writes, through the URLs in the arguments, until a line arrives on stdin. A failed check ends the process.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { WebSocket } from 'ws'
import { eventually, pause } from '../processes/support/eventually.ts'

const urls = process.argv.slice(2)
const handles = Array.from({ length: 24 }, (_, i) => `witness-${i}`)
const timeoutMs = 180_000
const tokenOf = (handle: string): string => `the-token-of-${handle}`
const headersOf = (handle: string) => ({ 'x-user-id': handle, authorization: `Bearer ${tokenOf(handle)}` })
const counts = { rounds: 0, writes: 0, retries: 0 }
let attempts = 0

/** Repeats the request, with one key, until a worker has decided it. */
async function ask(
  handle: string,
  method: string,
  path: string,
  body?: object,
): Promise<Record<string, unknown>> {
  const request = {
    method,
    headers: { ...headersOf(handle), 'idempotency-key': randomUUID() },
    body: JSON.stringify(body),
  }
  const attempt = async () => {
    const response = await fetch(`${urls[attempts++ % urls.length]}${path}`, request)
    const text = await response.text()
    if (response.status < 500 && response.status !== 429) return { isOk: response.ok, text }
    counts.retries += 1
    await pause(500)
    throw new Error(text)
  }
  const { isOk, text } = await eventually(`${method} ${path}`, attempt, timeoutMs)
  assert.ok(isOk, text)
  if (method !== 'GET') counts.writes += 1
  return JSON.parse(text) as Record<string, unknown>
}

/** A lost or doubled post changes the next one's number, and a lost or doubled clap the next one's count. */
async function act(handle: string, neighbour: string, round: number): Promise<void> {
  const { id } = await ask(handle, 'POST', '/posts', { text: `round ${round}, @${neighbour}` })
  assert.equal(id, `${handle}/${round}`)
  assert.equal((await ask(neighbour, 'POST', '/claps', { post: id }))['claps'], 1)
  if (round > 1) {
    const post = `${handle}/${round - 1}`
    assert.equal((await ask(neighbour, 'POST', '/claps', { post }))['claps'], 2)
    assert.equal((await ask(handle, 'GET', `/posts/${post}`))['text'], `round ${round - 1}, @${neighbour}`)
  }
  const { posts } = await ask(handle, 'GET', '/timeline?limit=100')
  assert.ok(
    (posts as { id: string }[]).some((each) => each.id === id),
    `the timeline lacks ${handle}/${round}`,
  )
  if (round % 2 === 1) await ask(handle, 'POST', '/follows', { handle: neighbour })
  else await ask(handle, 'DELETE', `/follows/${neighbour}`)
}

/** Followers are counted by tells between homes, and pushes pass through the topic. */
async function checkEffects(handle: string, pushed: readonly string[]): Promise<true> {
  const { rounds } = counts
  const { posts, followers } = await ask(handle, 'GET', `/agents/${handle}`)
  assert.deepEqual({ posts, followers }, { posts: rounds, followers: 1 + (rounds % 2) })
  const { notifications } = await ask(handle, 'GET', '/notifications')
  assert.equal((notifications as unknown[]).length, Math.min(20, rounds))
  const all = Array.from({ length: rounds }, (_, i) => `${handle}/${i + 1}`)
  assert.deepEqual(
    pushed.filter((id) => id.startsWith(`${handle}/`)),
    all,
  )
  return true
}

const register = (handle: string) => ask(handle, 'POST', '/agents', { handle, token: tokenOf(handle) })
await Promise.all(['listener', ...handles].map(register))
await Promise.all(handles.map((handle) => ask('listener', 'POST', '/follows', { handle })))
const socket = new WebSocket(`${urls[0]?.replace('http', 'ws')}/connect`, { headers: headersOf('listener') })
await once(socket, 'message')
const pushed: string[] = []
socket.on('message', (data: Buffer) =>
  pushed.push((JSON.parse(data.toString()) as { post: { id: string } }).post.id),
)

const stop = new AbortController()
process.stdin.once('data', () => stop.abort())
while (!stop.signal.aborted) {
  const round = ++counts.rounds
  await Promise.all(
    handles.map((handle, i) => pause(100 * i).then(() => act(handle, handles.at(i - 1) as string, round))),
  )
  process.stdout.write(`${JSON.stringify({ round })}\n`)
}
await Promise.all(
  handles.map((handle) =>
    eventually(`the effects of ${handle}`, () => checkEffects(handle, pushed), timeoutMs),
  ),
)
process.stdout.write(`${JSON.stringify({ isChecked: true, ...counts })}\n`, () => process.exit(0))
