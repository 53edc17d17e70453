import { describe, expect, test } from 'vitest'
import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import type { World } from '../../core/contracts/world.ts'
import type { CopyStart, ReplicatedGroup } from '../replication/replicated-group.ts'
import type { Callback, Feed, FeedSink, GroupCopy } from '../store/group-copy.ts'
import { callCluster } from '../client/call.ts'
import { EndpointPool } from '../client/endpoint-pool.ts'
import { eventually, get, GrowingCluster, put, sleep } from '../node/growing-cluster.test-support.ts'
import { groupVerbs, methods } from '../client/protocol.ts'
import { RpcConnection } from '../client/rpc-connection.ts'

/** A model that is no store: lines in the order of their arrival, each once. */
class Journal implements GroupCopy {
  readonly group: ReplicatedGroup
  /** Of its snapshot, when it was opened. */
  readonly restored: number
  #lines: string[]
  readonly #followers = new Set<FeedSink<Uint8Array>>()

  static async open(start: CopyStart): Promise<Journal> {
    const chunks: Uint8Array[] = []
    for await (const chunk of start.snapshot ?? []) chunks.push(chunk)
    return new Journal(start, linesFrom(chunks))
  }

  constructor(start: CopyStart, lines: string[]) {
    this.restored = lines.length
    this.#lines = lines
    this.group = start.replicate(
      {
        apply: ({ data }) => this.#append(textFromBytes(data)),
        snapshot: () => [bytesFromText(this.#lines.join('\n'))],
        restore: (chunks) => void (this.#lines = linesFrom([...chunks])),
      },
      {},
    )
  }

  refuseGrowth(): void {}

  close(): void {
    this.group.close()
  }

  command(command: Uint8Array, done: Callback<Uint8Array>): void {
    this.group.propose(command, undefined, (result) =>
      result.ok ? done(undefined, result.reply as Uint8Array) : done(result.error, undefined),
    )
  }

  /** From the line of that number on. */
  read(query: Uint8Array): Uint8Array {
    return bytesFromText(this.#lines.slice(Number(textFromBytes(query))).join('\n'))
  }

  follow(query: Uint8Array, sink: FeedSink<Uint8Array>): Feed {
    sink.push(this.read(query))
    this.#followers.add(sink)
    return { resume: () => {}, close: () => void this.#followers.delete(sink) }
  }

  #append(line: string): Uint8Array {
    if (!this.#lines.includes(line)) {
      this.#lines.push(line)
      for (const sink of this.#followers) sink.push(bytesFromText(line))
    }
    return bytesFromText(String(this.#lines.indexOf(line)))
  }
}

function linesFrom(chunks: readonly Uint8Array[]): string[] {
  const text = textFromBytes(Buffer.concat(chunks))
  return text === '' ? [] : text.split('\n')
}

const options = {
  models: { journal: (start: CopyStart) => Journal.open(start) },
  snapshotEntries: 30,
  keepEntries: 5,
}

/** Calls of group `journal`, at whatever node serves them. */
class JournalClient {
  readonly #world: World
  readonly #pool: EndpointPool

  constructor(world: World, cluster: GrowingCluster) {
    const endpoints = cluster.running.map(({ address }) => address)
    this.#world = world
    this.#pool = new EndpointPool({ world, endpoints, clusterId: 'test', greeting: { group: 'journal' } })
  }

  call(verb: number, text: string, group = 'journal'): Promise<string> {
    return callCluster(this.#world, this.#pool, {
      method: methods.groupCall,
      body: [group, verb, bytesFromText(text)],
      isMutation: verb === groupVerbs.command,
      decode: (body) => textFromBytes(body as Uint8Array),
      options: {},
      timeoutMs: 20_000,
    })
  }

  async append(from: number, to: number): Promise<void> {
    for (let n = from; n < to; n++) expect(await this.call(groupVerbs.command, `line ${n}`)).toBe(String(n))
  }

  close(): void {
    this.#pool.close()
  }
}

const lines = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, i) => `line ${from + i}`)

describe('a group of another model than the store', () => {
  test('serves beside stores on the same nodes, through the death of its leader and a restart from a snapshot', async () => {
    const cluster = new GrowingCluster(31, 3, options)
    await cluster.client(async (world) => {
      const created = await cluster.operate(world, 'group.create', { name: 'journal', model: 'journal' })
      expect(created).toMatchObject({ isServing: true })
      const id = Number(created['id'])
      await cluster.operate(world, 'group.create', { name: 'orders' })
      const orders = cluster.store(world, 'orders')
      await put(orders, 'a', '1')
      const client = new JournalClient(world, cluster)
      await client.append(0, 40)

      const leader = cluster.running.find(({ copies }) => copies.get(id)?.group.isLeaderReady)
      cluster.processOf(leader?.id ?? 0).crash()
      await client.append(40, 80)
      cluster.processOf(leader?.id ?? 0).start()
      await eventually(world, 'all run', () => cluster.running.length === 3)

      for (const { id: node } of cluster.running) cluster.processOf(node).restart()
      await sleep(world, 5_000)
      expect(await client.call(groupVerbs.read, '0')).toBe(lines(0, 80).join('\n'))
      for (const { copies } of cluster.running) {
        const copy = copies.get(id)
        expect(copy instanceof Journal && copy.restored, 'from the snapshot').toBeGreaterThan(25)
      }
      await client.append(80, 90)
      expect(await get(orders, 'a')).toBe('1')
      client.close()
      await orders.close()
    })
  })

  test('is followed and asked over one connection to a node that does not lead it', async () => {
    const cluster = new GrowingCluster(32, 3, options)
    await cluster.client(async (world) => {
      const { id } = await cluster.operate(world, 'group.create', { name: 'journal', model: 'journal' })
      const follower = cluster.running.find(({ copies }) => copies.get(Number(id))?.group.role === 'follower')
      const hello = { kind: 'client', clusterId: 'test', from: 0 } as const
      const address = follower?.address ?? ''
      const connection = await RpcConnection.open(
        { world, address, hello },
        new AbortController().signal,
        1_000,
      )
      const ask = (verb: number, text: string, more?: (part: unknown) => void): Promise<unknown> =>
        new Promise((resolve, reject) => {
          const done = (error: unknown, body: unknown): void =>
            error === undefined ? resolve(body) : reject(error)
          const body = ['journal', verb, bytesFromText(text)]
          connection.request(methods.groupCall, 5_000, 0, body, { done, ...(more && { more }) })
        })
      await ask(groupVerbs.command, 'line 0')
      const seen: string[] = []
      void ask(groupVerbs.follow, '0', (part) => seen.push(textFromBytes(part as Uint8Array))).catch(() => {})
      for (const line of lines(1, 5)) await ask(groupVerbs.command, line)
      await eventually(world, 'the feed has all', () => seen.length === 5)
      expect(seen).toEqual(lines(0, 5))
      connection.close()
    })
  })

  test('refuses what it cannot do', async () => {
    const cluster = new GrowingCluster(33, 3, options)
    await cluster.client(async (world) => {
      const create = (model: string) => cluster.refusal(world, 'group.create', { name: 'journal', model })
      expect(await create('nothing')).toMatchObject({ code: 'invalid-argument' })
      await cluster.operate(world, 'group.create', { name: 'journal' })
      const client = new JournalClient(world, cluster)
      await expect(client.call(groupVerbs.read, '0')).rejects.toMatchObject({ code: 'invalid-argument' })
      client.close()
    })
  })

  test('is not taken for a store', async () => {
    const cluster = new GrowingCluster(34, 3, options)
    await cluster.client(async (world) => {
      await cluster.operate(world, 'group.create', { name: 'journal', model: 'journal' })
      const store = cluster.store(world, 'journal')
      await expect(get(store, 'a')).rejects.toMatchObject({ code: 'invalid-argument' })
      const statuses = await cluster.operate(world, 'node.groups')
      expect(statuses).toMatchObject([{ name: 'default' }, { name: 'journal', keys: 0 }])
      await store.close()
    })
  })
})
