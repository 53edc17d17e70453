import {
  type ReplicatedCache,
  openReplicatedCache,
} from '../../../src/blocks/cache/replicated/replicated-cache.ts'
import { pause, pollUntil } from '../../../src/core/contracts/waiting.ts'
import { Membership } from '../../../src/blocks/membership/membership.ts'
import { openDatagramTransport } from '../../../src/blocks/membership/membership-transport.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { answerParent } from '../../scale/bench-process.ts'
import type { Read, Update } from './cache-judge.ts'
import { PlainCache } from './plain-cache.ts'
import { RedisCache } from './redis-cache.ts'

export interface MemberPlan {
  /** Of the machine's steady clock. */
  readonly startMs: number
  readonly entries: number
  /** Each entry has so long, in which each process updates it at a moment of its own. */
  readonly everyMs: number
  /** How many of the last entries are read. */
  readonly readBack: number
}

export interface MemberRecord {
  readonly updates: readonly Update[]
  readonly reads: readonly Read[]
}

interface Kind {
  get(key: string): number[] | undefined | Promise<number[] | undefined>
  set(key: string, items: number[]): void | Promise<void>
  close(): void | Promise<void>
}

export interface MemberCalls {
  /** Resolves to the address of its membership. */
  joinGroup(options: { readonly item: number; readonly known: readonly string[] }): Promise<string>
  openOurs(options: { readonly others: number }): Promise<void>
  openPlain(options: { readonly item: number; readonly source: string }): Promise<void>
  openRedis(options: { readonly item: number; readonly url: string }): Promise<void>
  run(plan: MemberPlan): Promise<MemberRecord>
  /** What is in the entries, and of which a conflict was reported here. */
  finish(options: { readonly entries: number }): Promise<{ found: number[][]; reported: number[] }>
}

const world = createNodeWorld({ dataFolder: 'unused' })
const { clock } = world
const reported = new Set<number>()
let item = 0
let members: Membership | undefined
let cache: Kind | RedisCache | undefined

answerParent<MemberCalls>({
  joinGroup: async ({ item: own, known }) => {
    item = own
    const transport = await openDatagramTransport(world, { listen: '127.0.0.1:0' })
    members = new Membership({ world, transport }, { id: `process-${item}` })
    await members.join(known)
    return members.self.address
  },
  openOurs: async ({ others }) => {
    const ours: ReplicatedCache<number[]> = await openReplicatedCache<number[]>(
      { world, members: members as Membership },
      {
        name: 'headline',
        resolve: (newer, older) => [...new Set([...older, ...newer])],
        onConflict: ({ key }) => void reported.add(Number(key)),
      },
    )
    cache = ours
    const isMet = await pollUntil(world, () => ours.stats.members === others, {
      everyMs: 20,
      timeoutMs: 20_000,
    })
    if (!isMet) throw new Error('the processes did not find each other within 20 s')
  },
  openPlain: async ({ item: own, source }) => {
    item = own
    cache = await PlainCache.open<number[]>(world.network, source)
  },
  openRedis: async ({ item: own, url }) => {
    item = own
    cache = await RedisCache.open(url)
  },
  run: async (plan) => {
    const [updates, reads] = await Promise.all([updateAll(plan), readAll(plan)])
    return { updates, reads }
  },
  finish: async ({ entries }) => {
    const found: number[][] = []
    for (let entry = 0; entry < entries; entry++) found.push((await opened().get(String(entry))) ?? [])
    await opened().close()
    return { found, reported: [...reported] }
  },
})

function opened(): Kind | RedisCache {
  if (cache === undefined) throw new Error('no cache is open')
  return cache
}

async function updateAll({ startMs, entries, everyMs }: MemberPlan): Promise<Update[]> {
  const updates: Promise<Update>[] = []
  for (let entry = 0; entry < entries; entry++) {
    const atMs = startMs + entry * everyMs + world.random.float() * everyMs
    await pause(world, Math.max(0, atMs - clock.monotonicMs()))
    updates.push(update(entry))
  }
  return Promise.all(updates)
}

async function update(entry: number): Promise<Update> {
  const key = String(entry)
  const target = opened()
  if (target instanceof RedisCache)
    return { entry, item, items: await target.append(key, item), endMs: clock.monotonicMs() }
  const before = target.get(key)
  const items = [...((before instanceof Promise ? await before : before) ?? []), item]
  const written = target.set(key, items)
  if (written instanceof Promise) await written
  return { entry, item, items, endMs: clock.monotonicMs() }
}

/** One read after the other, each of one of the last entries, about a thousand a second. */
async function readAll({ startMs, entries, everyMs, readBack }: MemberPlan): Promise<Read[]> {
  const reads: Read[] = []
  const endMs = startMs + entries * everyMs
  for (let nowMs = clock.monotonicMs(); nowMs < endMs; nowMs = clock.monotonicMs()) {
    const last = Math.floor((nowMs - startMs) / everyMs)
    if (last >= 0) {
      const entry = world.random.integer(Math.max(0, last - readBack), last)
      const readStartMs = clock.monotonicMs()
      const found = opened().get(String(entry))
      const items = (found instanceof Promise ? await found : found) ?? []
      reads.push({ entry, startMs: readStartMs, tookMs: clock.monotonicMs() - readStartMs, items })
    }
    await pause(world, 1)
  }
  return reads
}
