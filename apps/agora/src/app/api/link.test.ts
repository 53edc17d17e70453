import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { WebSocket } from 'ws'
import { z } from 'zod'
import { operationsChannel, type TracedOperation } from 'althing/contracts'
import { type Althing, open } from '../../althing.ts'
import { operation } from './operations.ts'
import { Agora } from '../agents/agora.ts'
import { remoteBatching } from '../batching.ts'
import { limits } from '../limits.ts'
import type { Post } from '../agents/records.ts'
import { SeededRandom } from '../../load/seeded-random.ts'
import { WorkerServer, type WorkerServerOptions } from '../worker-server.ts'

interface Item {
  readonly id?: unknown
  readonly ok?: { readonly posts?: readonly Post[] }
  readonly error?: { readonly code: string; readonly details?: object }
  readonly post?: Post
  readonly to?: readonly string[]
}

const patient = { timeout: 20_000 }
const tokenOf = (handle: string): string => `token-of-${handle}-0123456789`

let althing: Althing
let workers: WorkerServer[]
let failures: unknown[]

beforeEach(async () => {
  althing = await open('memory:')
  workers = []
  failures = []
  return async () => {
    await Promise.all(workers.map((worker) => worker.close({ spreadMs: 0, withinMs: 0 })))
    await althing.close()
    expect(failures).toEqual([])
  }
})

async function startWorker(options: Partial<WorkerServerOptions> = {}): Promise<WorkerServer> {
  const worker = await WorkerServer.start({
    althing,
    id: `w${workers.length}`,
    host: '127.0.0.1',
    port: 0,
    online: () => ({ agents: 0, handles: [], readers: 0 }),
    logError: (error) => failures.push(error),
    services: [],
    // A busy machine may stall a test for longer than a worker's lease.
    actors: { ttl: '1m' },
    ...options,
  })
  workers.push(worker)
  return worker
}

function http(
  { port }: WorkerServer,
  handle: string,
  route: string,
  body?: object,
  more = {},
): Promise<Response> {
  const [method, path] = route.split(' ') as [string, string]
  const headers = { 'x-user-id': handle, authorization: `Bearer ${tokenOf(handle)}`, ...more }
  return fetch(`http://127.0.0.1:${port}${path}`, { method, headers, body: JSON.stringify(body) })
}

class Client {
  readonly socket: WebSocket
  /** Items without a request. */
  readonly unasked: Item[] = []
  readonly #waiting = new Map<unknown, (reply: Item) => void>()
  #ids = 0

  constructor({ port }: WorkerServer, headers: Record<string, string> = {}) {
    this.socket = new WebSocket(`ws://127.0.0.1:${port}/link`, { headers })
    this.socket.on('message', (data) => {
      for (const item of JSON.parse(String(data)) as Item[])
        (this.#waiting.get(item.id) ?? ((other) => this.unasked.push(other)))(item)
    })
    onTestFinished(() => this.socket.terminate())
  }

  /** Registers and attaches the agents. */
  static async of(worker: WorkerServer, ...handles: string[]): Promise<Client> {
    const client = new Client(worker)
    await once(client.socket, 'open')
    for (const as of handles) {
      await http(worker, as, 'POST /agents', { handle: as, token: tokenOf(as) })
      expect(await client.ask(as, 'attach', { token: tokenOf(as) })).toHaveProperty('ok')
    }
    return client
  }

  /** All in one frame. */
  askAll(requests: readonly object[]): Promise<Item[]> {
    const frame = requests.map((request) => ({ ...request, id: ++this.#ids }))
    this.socket.send(JSON.stringify(frame))
    return Promise.all(frame.map(({ id }) => new Promise<Item>((resolve) => this.#waiting.set(id, resolve))))
  }

  async ask(as: string, op: string, input: object = {}): Promise<Item> {
    return (await this.askAll([{ as, op, ...input }]))[0] as Item
  }

  async timeline(as: string): Promise<string[] | undefined> {
    return (await this.ask(as, 'timeline')).ok?.posts?.map(({ id }) => id)
  }
}

describe('a link', () => {
  test('carries many agents, and pushes a post once to all that follow its author', async () => {
    const link = await Client.of(await startWorker(), 'ada', 'bob', 'eve')
    for (const as of ['ada', 'eve'])
      expect(await link.ask(as, 'follow', { handle: 'bob' })).toMatchObject({ ok: { following: ['bob'] } })
    expect(await link.timeline('ada')).toEqual([])
    const text = 'a "quoted" \\ line\nand 🙂'
    expect(await link.ask('bob', 'post', { text })).toMatchObject({ ok: { id: 'bob/1', text } })
    expect(await link.timeline('bob')).toEqual(['bob/1'])
    expect(await link.timeline('ada')).toEqual(['bob/1'])
    await expect.poll(() => link.unasked, patient).toMatchObject([{ post: { text }, to: ['ada', 'eve'] }])
    expect(await link.ask('ada', 'clap', { post: 'bob/1' })).toMatchObject({ ok: { claps: 1 } })
    expect(await link.ask('ada', 'posts', { handle: 'bob' })).toMatchObject({ ok: { posts: [{ text }] } })
    await link.ask('ada', 'unfollow', { handle: 'bob' })
    expect(await link.timeline('ada')).toEqual([])
    await expect
      .poll(() => link.ask('eve', 'profile', { handle: 'bob' }), patient)
      .toMatchObject({ ok: { followers: 1, posts: 1 } })
  })

  test('sheds a flood that it cannot start in time, still serves cached timelines, and answers every request once', async () => {
    let started = 0
    let release: (result: object) => void = () => {}
    const released = new Promise<object>((resolve) => (release = resolve))
    const slow = operation({
      name: 'slow',
      route: 'GET /slow',
      caller: 'agent',
      form: z.object({}),
      run() {
        started++
        return released
      },
    })
    const worker = await startWorker({
      services: [() => ({ operations: [slow] })],
      linkWaitMs: 3_000,
      agentRequestsPerSecond: 0,
    })
    const link = await Client.of(worker, 'ada')
    await link.timeline('ada')
    const frame = Array.from({ length: 20 }, () => ({ as: 'ada', op: 'slow' }))
    const frames = Array.from({ length: 200 }, () => link.askAll(frame))
    await expect.poll(() => started, patient).toBeGreaterThanOrEqual(500)
    expect(await link.timeline('ada')).toEqual([])
    expect((await frames.at(-1))?.[0]).toMatchObject({
      error: { code: 'overloaded', outcome: 'none', retryable: true, details: { retryAfterMs: 500 } },
    })
    release({})
    expect((await Promise.all(frames)).flat().filter(({ ok }) => ok)).toHaveLength(started)
    expect(await link.ask('ada', 'slow')).toHaveProperty('ok')
    expect(link.unasked).toEqual([])
  })

  test('resumes its session with the pushes that it missed, but not without the secret', async () => {
    const worker = await startWorker()
    const witness = await Client.of(worker, 'ada', 'bob')
    await witness.ask('ada', 'follow', { handle: 'bob' })
    const dial = async (secret: string, pushes: number, resumed: boolean) => {
      const client = new Client(worker, { 'x-link-session': secret.repeat(16), 'x-link-pushes': `${pushes}` })
      const [{ headers }] = await once(client.socket, 'upgrade')
      expect(headers['x-link-resumed']).toBe(`${resumed}`)
      return client
    }
    const first = await dial('a', 0, false)
    await first.ask('ada', 'attach', { token: tokenOf('ada') })
    await witness.ask('bob', 'post', { text: 'seen' })
    await expect.poll(() => first.unasked, patient).toHaveLength(1)
    first.socket.terminate()
    await witness.ask('bob', 'post', { text: 'missed' })
    await expect.poll(() => witness.unasked, patient).toHaveLength(2)

    expect((await (await dial('b', 1, false)).ask('ada', 'timeline')).error?.code).toBe('permission-denied')
    const second = await dial('a', 1, true)
    expect(await second.timeline('ada')).toEqual(['bob/2', 'bob/1'])
    expect(second.unasked).toMatchObject([{ post: { text: 'missed' }, to: ['ada'] }])
    await expect(dial('a', -1, false)).rejects.toThrow('400')
    const replaced = once(second.socket, 'close')
    expect((await (await dial('a', 3, false)).ask('ada', 'timeline')).error?.code).toBe('permission-denied')
    await replaced
  })

  test('brings a returning agent the posts that it missed, on any worker', async () => {
    const witness = await Client.of(await startWorker(), 'ada', 'bob', 'eve')
    const other = await startWorker()
    await witness.ask('ada', 'follow', { handle: 'bob' })
    const [early, returned] = [await Client.of(other, 'ada'), await Client.of(other)]
    await witness.ask('bob', 'post', { text: 'seen' })
    const since = Date.now() + 1
    await expect.poll(() => Date.now() >= since, patient).toBe(true)
    await witness.ask('eve', 'post', { text: 'not followed' })
    const texts = Array.from({ length: 250 }, (_, i) => `missed ${i}`)
    await witness.askAll(texts.map((text) => ({ as: 'bob', op: 'post', text })))
    // The worker has pushed them all, so its subscription will not bring them again.
    await expect.poll(() => early.unasked, patient).toHaveLength(251)
    await returned.ask('ada', 'attach', { token: tokenOf('ada'), since })
    await expect
      .poll(() => new Set(returned.unasked.map(({ post }) => post?.text)), patient)
      .toEqual(new Set(texts))
  })

  test('leaves out the posts that a returning agent has seen, on a link and on its own socket', async () => {
    const worker = await startWorker()
    const [witness, returned] = [await Client.of(worker, 'ada', 'bob'), await Client.of(worker)]
    await witness.ask('ada', 'follow', { handle: 'bob' })
    for (const text of ['a', 'b', 'c', 'd']) await witness.ask('bob', 'post', { text })
    await expect.poll(() => witness.unasked, patient).toHaveLength(4)
    const attach = (seen: unknown) => returned.ask('ada', 'attach', { token: tokenOf('ada'), since: 1, seen })
    for (const bad of ['bob/1', ['bob'], Array.from({ length: limits.maxSeen + 1 }, () => 'bob/1')])
      expect((await attach(bad)).error?.code).toBe('invalid-argument')
    await attach(['bob/1', 'bob/3'])
    await expect.poll(() => returned.unasked.map(({ post }) => post?.text), patient).toEqual(['b', 'd'])
    const socket = new WebSocket(`ws://127.0.0.1:${worker.port}/connect`, {
      headers: {
        'x-user-id': 'ada',
        authorization: `Bearer ${tokenOf('ada')}`,
        'x-pushes-since': '1',
        'x-pushes-seen': 'bob/1, bob/2',
      },
    })
    onTestFinished(() => socket.terminate())
    const items: Item[] = []
    socket.on('message', (data) => items.push(JSON.parse(String(data)) as Item))
    await expect.poll(() => items.flatMap(({ post }) => post?.text ?? []), patient).toEqual(['c', 'd'])
  })

  test('answers a lone request on a crowded link, whose frames wait for more replies', async () => {
    const link = await Client.of(await startWorker({ batching: remoteBatching }))
    const agora = new Agora({ althing, wallMs: Date.now })
    const handles = Array.from({ length: 1_000 }, (_, i) => `agent-${i}`)
    await Promise.all(handles.map((handle) => agora.register({ handle, token: tokenOf(handle) })))
    const replies = await link.askAll(handles.map((as) => ({ as, op: 'attach', token: tokenOf(as) })))
    expect(replies.filter(({ error }) => error !== undefined)).toEqual([])
    for (let i = 0; i < 5; i++) expect(await link.timeline('agent-0')).toEqual([])
  })

  test('runs the writes that a busy worker got just before the link closed', async () => {
    const worker = await startWorker()
    const [leaving, staying] = [await Client.of(worker, 'ada'), await Client.of(worker, 'bob')]
    for (let i = 0; i < 40; i++) void leaving.ask('ada', 'timeline')
    void leaving.ask('ada', 'post', { text: 'goodbye' })
    leaving.socket.close()
    await expect
      .poll(() => staying.ask('bob', 'posts', { handle: 'ada' }), patient)
      .toMatchObject({ ok: { posts: [{ text: 'goodbye' }] } })
  })

  test('serves an agent only between its attach and its detach, in the order of the frame', async () => {
    const worker = await startWorker()
    await Client.of(worker, 'ada')
    const link = await Client.of(worker)
    const read = { as: 'ada', op: 'timeline' }
    const attach = (token: string) => ({ as: 'ada', op: 'attach', token })
    const replies = await link.askAll([
      ...[read, attach(tokenOf('eve')), read],
      ...[attach(tokenOf('ada')), read, { as: 'ada', op: 'detach' }, read],
    ])
    const denied = 'permission-denied'
    expect(replies.map(({ error }) => error?.code ?? 'ok')).toEqual([
      denied,
      denied,
      denied,
      'ok',
      'ok',
      'ok',
      denied,
    ])
  })

  test.each([true, false])(
    'hears of follows and posts that another worker took (topics: %s)',
    async (hasTopics) => {
      if (!hasTopics) althing.raw.openLog = undefined
      const [here, there] = [await startWorker(), await startWorker()]
      const [ada, bob] = [await Client.of(here, 'ada'), await Client.of(there, 'bob')]
      await bob.ask('bob', 'post', { text: 'before' })
      expect(await ada.timeline('ada')).toEqual([])
      await http(there, 'ada', 'POST /follows', { handle: 'bob' })
      await expect.poll(() => ada.timeline('ada'), patient).toEqual(['bob/1'])
      await bob.ask('bob', 'post', { text: 'after' })
      await expect
        .poll(() => ada.unasked.at(-1), patient)
        .toMatchObject({ post: { id: 'bob/2' }, to: ['ada'] })
      expect(await ada.timeline('ada')).toEqual(['bob/2', 'bob/1'])
      await http(there, 'ada', 'DELETE /follows/bob')
      await expect.poll(() => ada.timeline('ada'), patient).toEqual([])
    },
  )

  test('misses no post while relays move, and workers without a follower receive none', async () => {
    const [here, there] = [await startWorker(), await startWorker()]
    const authors = Array.from({ length: 12 }, (_, i) => `author${i}`)
    const ada = await Client.of(here, 'ada')
    for (const handle of authors) {
      await http(there, handle, 'POST /agents', { handle, token: tokenOf(handle) })
      await ada.ask('ada', 'follow', { handle })
    }
    const postAll = () => Promise.all(authors.map((as) => http(there, as, 'POST /posts', { text: 'hello' })))
    const metrics = async (worker: WorkerServer) => (await http(worker, 'ada', 'GET /metrics')).text()
    await postAll()
    const third = await startWorker()
    await postAll()
    await expect.poll(() => metrics(third), patient).toContain('agora_relays 1\n')
    await Promise.all([postAll(), third.close({ spreadMs: 0, withinMs: 0 }).then(postAll)])
    const all = authors.flatMap((author) => [1, 2, 3, 4].map((number) => `${author}/${number}`))
    await expect.poll(() => ada.unasked.map(({ post }) => post?.id).sort(), patient).toEqual(all.sort())
    expect(await metrics(there)).toContain('agora_events_received_total 0\n')
  })

  test('a retry counts once, on any worker and over HTTP, and keys of two agents do not meet', async () => {
    const [here, there] = [await startWorker(), await startWorker()]
    const [one, two] = [await Client.of(here, 'ada', 'bob'), await Client.of(there, 'ada')]
    await one.ask('bob', 'post', { text: 'hello', key: 'k' })
    const clap = { post: 'bob/1', key: 'k' }
    for (const link of [one, two])
      expect(await link.ask('ada', 'clap', clap)).toMatchObject({ ok: { claps: 1 } })
    const again = await http(there, 'ada', 'POST /claps', { post: 'bob/1' }, { 'idempotency-key': 'k' })
    expect(await again.json()).toMatchObject({ claps: 1 })
    expect(await one.ask('bob', 'clap', clap)).toMatchObject({ ok: { claps: 2 } })
  })

  test('of a worker that stops is answered, then closed with 1001, and the other worker has all agents', async () => {
    const [leaving, staying] = [await startWorker(), await startWorker()]
    const handles = Array.from({ length: 16 }, (_, i) => `agent${i}`)
    const link = await Client.of(leaving, ...handles)
    const replies = link.askAll(handles.map((as) => ({ as, op: 'post', text: 'last words' })))
    await link.ask('agent0', 'detach')
    const [[code]] = await Promise.all([
      once(link.socket, 'close'),
      leaving.close({ spreadMs: 0, withinMs: 0 }),
    ])
    expect(code).toBe(1001)
    for (const reply of await replies) expect(reply).toHaveProperty('ok')
    for (const handle of handles)
      expect(await (await http(staying, handle, `GET /agents/${handle}`)).json()).toMatchObject({ posts: 1 })
  })

  test('shows in the metrics, and leaves nothing behind', async () => {
    const worker = await startWorker()
    const link = await Client.of(worker, 'ada', 'bob')
    await link.timeline('ada')
    const metrics = async () => (await (await http(worker, 'ada', 'GET /metrics')).text()).split('\n')
    const counts = ['agora_agents_awake 2', 'agora_interactions_total{op="timeline"} 1']
    expect(await metrics()).toEqual(
      expect.arrayContaining(['agora_links_open 1', 'agora_agents_online 2', ...counts]),
    )
    link.socket.terminate()
    await expect
      .poll(metrics, patient)
      .toEqual(expect.arrayContaining(['agora_links_open 0', 'agora_agents_online 0']))
  })
})

test('an agent that asks too often is refused on links and over HTTP, and others are not', async () => {
  const worker = await startWorker({ agentRequestsPerSecond: 1 })
  const link = await Client.of(worker, 'ada', 'bob')
  const replies = await link.askAll(Array.from({ length: 100 }, () => ({ as: 'ada', op: 'timeline' })))
  for (const reply of replies.slice(0, 10)) expect(reply).toHaveProperty('ok')
  expect(replies.findLast(({ error }) => error !== undefined)?.error).toMatchObject({
    code: 'overloaded',
    retryable: true,
    details: { retryAfterMs: expect.any(Number) },
  })
  const refusal = async () => {
    const { status, headers } = await http(worker, 'ada', 'GET /timeline')
    return [status, headers.get('retry-after')]
  }
  await expect.poll(refusal, patient).toEqual([429, '1'])
  expect(await link.timeline('bob')).toEqual([])
})

test('a sampled request is traced to the store, wherever its actor lives, and others make no span', async () => {
  await althing.close()
  althing = await open('memory:', { traces: { share: 1 } })
  const [sampled, unsampled] = [await startWorker({ linkTraceShare: 1 }), await startWorker()]
  const handles = Array.from({ length: 24 }, (_, i) => `agent${i}`)
  const [one, two] = [await Client.of(sampled, ...handles), await Client.of(unsampled, ...handles)]
  const spans: TracedOperation[] = []
  const listen = (span: unknown) =>
    void ((span as TracedOperation).outcome && spans.push(span as TracedOperation))
  subscribe(operationsChannel, listen)
  onTestFinished(() => void unsubscribe(operationsChannel, listen))
  for (const as of handles) await two.ask(as, 'post', { text: 'unseen' })
  expect(spans.filter(({ name }) => /^link|actors.(call|serve)/.test(name))).toEqual([])

  const paths = new Set<string>()
  const postAll = async () => {
    for (const as of handles) {
      await one.ask(as, 'post', { text: 'seen' })
      const { traceId } = spans.findLast(({ name }) => name === 'link post')?.context ?? {}
      const names = spans.filter(({ context }) => context?.traceId === traceId).map(({ name }) => name)
      paths.add([...new Set(names)].reverse().join(' > '))
    }
    return [...paths]
  }
  await expect
    .poll(postAll, patient)
    .toEqual(
      expect.arrayContaining([
        expect.stringMatching(/^link post > \S+.call > \S+.store > txn \w+$/),
        expect.stringMatching(/^link post > \S+.call > \S+.serve > \S+.store > txn \w+$/),
      ]),
    )
})

describe('bad input on a link', () => {
  test('gets an error for its own request, whatever the fields hold', async () => {
    const link = await Client.of(await startWorker({ agentRequestsPerSecond: 0 }), 'ada', 'bob')
    await link.ask('bob', 'post', { text: 'hello' })
    const random = new SeededRandom(1)
    const odd = [null, true, -1, 1e99, 0.5, '', '"]', '\0', '\ud800', '../x', 'x'.repeat(600), [], [[1]], {}]
    const values = [
      ...odd,
      { toString: 1, valueOf: 1 },
      '__proto__',
      'constructor',
      'ada',
      'bob',
      'bob/1',
      'bob/01',
      5,
    ]
    const fields = [
      'op',
      'as',
      'key',
      'token',
      'handle',
      'text',
      'replyTo',
      'post',
      'limit',
      'cached',
      '__proto__',
    ]
    const good = [
      { op: 'timeline', limit: 5 },
      { op: 'post', text: 'hello' },
      { op: 'clap', post: 'bob/1' },
      { op: 'attach', token: tokenOf('ada') },
      ...['profile', 'posts', 'follow', 'unfollow'].map((op) => ({ op, handle: 'bob' })),
    ]
    const requests = Array.from({ length: 3_000 }, () => ({
      as: 'ada',
      ...random.pick(good),
      [random.pick(fields) as string]: random.pick(values),
    }))
    const codes = new Set((await link.askAll(requests)).map(({ error }) => error?.code ?? 'ok'))
    expect([...codes].sort()).toEqual(['invalid-argument', 'not-found', 'ok', 'permission-denied'])
    expect(await link.ask('bob', 'timeline')).toHaveProperty('ok')
  })

  test('that is no frame of requests changes nothing, and ends the link when it goes on', async () => {
    const link = await Client.of(await startWorker(), 'ada')
    const post = JSON.stringify({ id: 'x', as: 'ada', op: 'post', text: 'hello' })
    const frames = [
      '',
      '[',
      '{}',
      'null',
      '[null]',
      '[{"id":0.5}]',
      '[{"id":{}}]',
      `[${post},7]`,
      Buffer.from('[]'),
    ]
    for (const frame of frames) link.socket.send(frame)
    expect(await link.timeline('ada')).toEqual([])
    expect(link.unasked).toMatchObject(frames.map(() => ({ id: null, error: { code: 'invalid-argument' } })))
    for (const frame of frames) link.socket.send(frame)
    expect((await once(link.socket, 'close'))[0]).toBe(1008)
  })

  test('over the size of a frame ends the link', async () => {
    const link = await Client.of(await startWorker())
    link.socket.on('error', () => {})
    link.socket.send(' '.repeat(limits.linkFrameBytesMax + 1))
    await expect.poll(() => link.socket.readyState, patient).toBe(WebSocket.CLOSED)
  })
})
