import type { Althing } from '../../althing.ts'
import {
  type AgentRecord,
  type ClapsRecord,
  decodeRecord,
  type FollowsRecord,
  keys,
  type Post,
  splitPostId,
} from '../agents/records.ts'
import type { Agora } from '../agents/agora.ts'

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
const stale = { maxStale: '1s' } as const

/** Peeks at the actors, so that it wakes nobody. A popular agent is read once for the whole batch. */
export async function makeDigests(
  althing: Althing,
  agora: Agora,
  handles: readonly string[],
): Promise<[string, Digest][]> {
  const follows = await followsOf(althing, agora, handles)
  const followees = [...new Set([...follows.values()].flatMap((all) => all.slice(-followeesMax)))]
  const theirFollows = await followsOf(althing, agora, followees)
  const feeds = await agora.feeds.of(followees, { limit: 1, ...stale })
  const newest = new Map(feeds.flat().map((post) => [post.author, post]))
  const claps = await peekAll<ClapsRecord>(agora, [...newest.keys()], 'claps')
  const newestOf = (handle: string) => newest.get(handle) ?? []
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
  { raw }: Althing,
  agora: Agora,
  handles: readonly string[],
): Promise<Map<string, readonly string[]>> {
  const older = async (handle: string) =>
    decodeRecord<FollowsRecord>((await raw.range({ key: keys.follows(handle) })).kvs[0])?.handles ?? []
  const follows = new Map<string, readonly string[]>()
  for (const [handle, record] of await peekAll<AgentRecord>(agora, handles, 'agents'))
    follows.set(handle, record?.follows ?? (await older(handle)))
  return follows
}

async function peekAll<Value>(
  { actors }: Agora,
  handles: readonly string[],
  field: string,
): Promise<Map<string, Value | undefined>> {
  const fields = handles.map((id) => ({ id, field }))
  const values = await actors.peek<Value>(fields, stale)
  return new Map(handles.map((handle, i) => [handle, values[i]]))
}
