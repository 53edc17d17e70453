import type { Althing, KeyValue } from '../../althing.ts'
import {
  type AgentRecord,
  type ClapsRecord,
  decodeRecord,
  type FeedRecord,
  type FollowsRecord,
  keys,
  type Post,
  splitPostId,
} from '../agents/records.ts'

export interface Digest {
  /** The newest post of each followed agent, most claps first. */
  readonly posts: readonly (Post & { readonly claps: number })[]
  /** Agents that the followed ones follow, most often first. */
  readonly suggestions: readonly string[]
  readonly madeMs: number
}

/** Of those whom an agent follows, the latest so many count. */
const followeesMax = 10
export const digestSize = 5
const keysPerRead = 120

/** Reads the store and not the actors, so that it wakes nobody. A popular agent is read once for the whole batch. */
export async function makeDigests(althing: Althing, handles: readonly string[]): Promise<[string, Digest][]> {
  const follows = await followsOf(althing, handles)
  const followees = [...new Set([...follows.values()].flatMap((all) => all.slice(-followeesMax)))]
  const theirFollows = await followsOf(althing, followees)
  const feeds = await readAll<FeedRecord>(althing, followees, keys.feed)
  const claps = await readAll<ClapsRecord>(althing, [...feeds.keys()], keys.claps)
  const newestOf = (handle: string) => feeds.get(handle)?.posts.find(({ hidden }) => hidden !== true) ?? []
  const withClaps = (post: Post) => ({
    ...post,
    claps: claps.get(post.author)?.[splitPostId(post.id).number] ?? 0,
  })
  return handles.map((handle) => {
    const all = follows.get(handle) ?? []
    const counted = all.slice(-followeesMax)
    const posts = counted.flatMap(newestOf).map(withClaps)
    posts.sort((a, b) => b.claps - a.claps || b.atMs - a.atMs)
    const suggestions = mostOften(
      counted.flatMap((each) => theirFollows.get(each) ?? []),
      [handle, ...all],
    )
    return [handle, { posts: posts.slice(0, digestSize), suggestions, madeMs: Date.now() }]
  })
}

function mostOften(handles: readonly string[], except: readonly string[]): string[] {
  const counts = new Map<string, number>()
  for (const handle of handles) counts.set(handle, (counts.get(handle) ?? 0) + 1)
  for (const handle of except) counts.delete(handle)
  const ranked = [...counts].sort((a, b) => b[1] - a[1])
  return ranked.slice(0, digestSize).map(([handle]) => handle)
}

async function followsOf(
  althing: Althing,
  handles: readonly string[],
): Promise<Map<string, readonly string[]>> {
  const records = await readAll<AgentRecord>(althing, handles, keys.agent)
  const older = handles.filter((handle) => records.get(handle)?.follows === undefined)
  const apart = await readAll<FollowsRecord>(althing, older, keys.follows)
  return new Map(handles.map((each) => [each, records.get(each)?.follows ?? apart.get(each)?.handles ?? []]))
}

/** One read after the other, so that requests get their turn in between. */
async function readAll<Value>(
  { raw }: Althing,
  handles: readonly string[],
  keyOf: (handle: string) => string,
): Promise<Map<string, Value>> {
  const values = new Map<string, Value>()
  for (let at = 0; at < handles.length; at += keysPerRead) {
    const some = handles.slice(at, at + keysPerRead)
    const { replies } = await raw.txn({ then: some.map((handle) => ({ op: 'range', key: keyOf(handle) })) })
    for (const [i, reply] of replies.entries()) {
      const kv: KeyValue | undefined = reply.op === 'range' ? reply.kvs[0] : undefined
      if (kv !== undefined) values.set(some[i] as string, decodeRecord<Value>(kv) as Value)
    }
  }
  return values
}
