import { hash } from 'node:crypto'
import type { KeyValue } from '../../althing.ts'
import { limits } from '../limits.ts'

/** What Agora keeps in the store, and under which keys. Values are JSON. */
export interface AgentRecord {
  readonly handle: string
  readonly name: string
  readonly bio: string
  readonly joinedMs: number
  /** SHA-256 of the agent's token, hexadecimal. */
  readonly tokenHash: string
  /** Whom the agent follows, oldest first. Older records lack it: see {@link keys.follows}. */
  readonly follows?: readonly string[]
  /** Those of `follows` that the agent's mind chose. The load's audit must tell them from its own. */
  readonly chosen?: readonly string[]
  /** Counts the changes of `follows`. */
  readonly followChanges?: number
  /** How many follow it. Older records lack it: see {@link keys.followers}. */
  readonly followers?: number
  /** The store of profiles may have an edit. Otherwise nobody needs to look there. */
  readonly edited?: true
}

type Later = 'edited' | 'followChanges' | 'chosen'

/** The one key of an agent that has never posted. It is written to {@link keys.agent}. */
export function agentRecord(
  agent: Omit<AgentRecord, 'tokenHash' | Later> & { readonly token: string },
): Required<Omit<AgentRecord, Later>> {
  const { handle, name, bio, joinedMs, token, follows = [], followers = 0 } = agent
  return { handle, name, bio, joinedMs, tokenHash: hashOf(token), follows, followers }
}

export function hashOf(token: string): string {
  return hash('sha256', token)
}

export interface Post {
  /** `handle/number`; numbers of one author grow by one. */
  readonly id: string
  readonly author: string
  readonly text: string
  readonly atMs: number
  readonly replyTo?: string
  /** Its address at any worker. */
  readonly picture?: string
  readonly retryKey?: string
  /** The agent that answers this post of a guest. */
  readonly answerer?: string
  /** By moderation: it has no text or picture any more. */
  readonly hidden?: true
}

export interface ReadPost extends Post {
  readonly claps: number
  /** How many of them came from guests and minds, if any. The load's audit must tell those from its own. */
  readonly readerClaps?: number
}

/** People get such a handle from the page. */
export const isGuest = (handle: string): boolean => handle.startsWith('guest-')

export interface Profile {
  readonly handle: string
  readonly name: string
  readonly bio: string
  readonly joinedMs: number
  readonly followers: number
  readonly following: number
  readonly posts: number
}

/** The actor's map of its kept posts, by number. */
export const postsMap = 'posts'

/** The index of an author's kept posts. */
export interface FeedRecord {
  /** The number of the newest post. */
  readonly posted: number
  /** Posts that are not in the map, newest first: those of `populate`, and of older stored state. */
  readonly posts: readonly Post[]
  /** When the last posts were made, newest first; `null` for a hidden one. */
  readonly times?: readonly (number | null)[]
  /** Addresses by the number of their post. */
  readonly pictures?: Readonly<Record<number, string>>
}

/** Newest first. */
export function keptNumbers({ posted }: FeedRecord): number[] {
  const numbers: number[] = []
  for (let age = 0; age < Math.min(posted, limits.postsPerAuthorMax); age++) numbers.push(posted - age)
  return numbers
}

export function inlinePost({ posts }: FeedRecord, number: number): Post | undefined {
  const ending = `/${number}`
  return posts.find(({ id }) => id.endsWith(ending))
}

/** Claps by the number of the post, for the posts that are kept. */
export type ClapsRecord = Readonly<Record<string, number>>

/** Whom an agent followed before its own record said so. */
export interface FollowsRecord {
  readonly handles: readonly string[]
}

export const keys = {
  agent: (handle: string): string => `/agora/agents/${handle}`,
  /** In the store of profiles, which may be another. */
  profile: (handle: string): string => `/agora/profiles/${handle}`,
  feed: (handle: string): string => `/agora/feeds/${handle}`,
  /** Followed by a handle, these two hold its last events, on an engine without topics. */
  newest: '/agora/newest/',
  newestFollows: '/agora/newest-follows/',
  claps: (handle: string): string => `/agora/claps/${handle}`,
  /** Only read, and only for an agent whose record has no `follows`. */
  follows: (handle: string): string => `/agora/follows/${handle}`,
  /** One key for each follower. Only counted, and only for an agent whose record has no `followers`. */
  followers: (handle: string): string => `/agora/followers/${handle}/`,
} as const

/** `id` has passed `postIdForm`. */
export function splitPostId(id: string): { readonly author: string; readonly number: number } {
  const slash = id.indexOf('/')
  return { author: id.slice(0, slash), number: Number(id.slice(slash + 1)) }
}

/** The order of timelines. */
export function newestFirst(a: Pick<Post, 'id' | 'atMs'>, b: Pick<Post, 'id' | 'atMs'>): number {
  return b.atMs - a.atMs || (a.id < b.id ? -1 : 1)
}

const encoder = new TextEncoder()
const decoder = new TextDecoder()

export function encodeRecord(record: object): Uint8Array {
  return encoder.encode(JSON.stringify(record))
}

/** The records were written by {@link encodeRecord}: their form is known. */
export function decodeRecord<Record>(kv: KeyValue | undefined): Record | undefined {
  return kv === undefined ? undefined : (JSON.parse(decoder.decode(kv.value)) as Record)
}
