// An agent is an actor. Its parts are the keys `/agora/PART/HANDLE`; see records.ts.
import { type Actor, type Actors, type Althing, AlthingError } from '../../althing.ts'
import { limits } from '../limits.ts'
import {
  type AgentRecord,
  type ClapsRecord,
  decodeRecord,
  type FeedRecord,
  type FollowsRecord,
  keys,
  type Post,
  type Profile,
  splitPostId,
} from './records.ts'
import { type Mail, mailboxMethods } from './mailbox.ts'

interface State {
  agents: AgentRecord | null
  feeds: FeedRecord
  newest: Post | null
  claps: ClapsRecord
  mail: Mail
}

type FullRecord = AgentRecord & Required<Pick<AgentRecord, 'follows' | 'followers'>>
/** An older record, completed from the keys beside it. It is stored with the agent's next change. */
type Memory = FullRecord | undefined
type Agent = Actor<State, Memory>

/** Whom an agent follows. Of two answers, the one with the higher version is newer. */
export interface Following {
  readonly follows: readonly string[]
  readonly version: number
}

export type Identity = Following & Pick<AgentRecord, 'tokenHash'>
export type AgentActors = Actors<typeof methods>

const methods = {
  ...mailboxMethods,

  /** `null`: the handle is new, and now taken. Otherwise the hash of the holder's token. */
  register(self: Agent, record: AgentRecord): string | null {
    if (self.state.agents !== null) return self.state.agents.tokenHash
    self.set('agents', record)
    return null
  },

  identify(self: Agent): Identity | null {
    if (self.state.agents === null) return null
    const { tokenHash, follows, followChanges = 0 } = recordOf(self)
    return { tokenHash, follows, version: followChanges }
  },

  exists: (self: Agent): boolean => self.state.agents !== null,

  profile(self: Agent): { readonly profile: Profile; readonly isEdited: boolean } {
    const { handle, name, bio, joinedMs, followers, follows, edited } = recordOf(self)
    const posts = self.state.feeds.posted
    const profile = { handle, name, bio, joinedMs, followers, following: follows.length, posts }
    return { profile, isEdited: edited === true }
  },

  markEdited(self: Agent): void {
    const record = recordOf(self)
    if (record.edited !== true) self.set('agents', { ...record, edited: true })
  },

  follow(self: Agent, followee: string): Following {
    const { follows } = recordOf(self)
    if (follows.includes(followee)) return followingOf(self)
    if (follows.length >= limits.followsMax)
      throw new AlthingError('too-large', `an agent follows at most ${limits.followsMax} others`, {
        outcome: 'none',
        details: { followsMax: limits.followsMax },
      })
    self.tell(followee, 'countFollowers', 1)
    return setFollows(self, [...follows, followee])
  },

  unfollow(self: Agent, followee: string): Following {
    const { follows } = recordOf(self)
    if (!follows.includes(followee)) return followingOf(self)
    self.tell(followee, 'countFollowers', -1)
    return setFollows(self, follows.toSpliced(follows.indexOf(followee), 1))
  },

  countFollowers(self: Agent, change: number): void {
    const record = recordOf(self)
    self.set('agents', { ...record, followers: record.followers + change })
  },

  /** `forgotten`: the picture of the post that made room. */
  post(
    self: Agent,
    input: Omit<Post, 'id' | 'author'>,
  ): { readonly made: Post; readonly forgotten?: string } {
    recordOf(self)
    const { feeds, claps } = self.state
    const { retryKey } = input
    const earlier =
      retryKey === undefined ? undefined : feeds.posts.find((post) => post.retryKey === retryKey)
    if (earlier !== undefined) return { made: earlier }
    const posted = feeds.posted + 1
    const made = { id: `${self.id}/${posted}`, author: self.id, ...input }
    self.set('feeds', { posted, posts: [made, ...feeds.posts.slice(0, limits.postsPerAuthorMax - 1)] })
    self.set('newest', made)
    const oldest = feeds.posts[limits.postsPerAuthorMax - 1]
    if (oldest === undefined) return { made }
    const { [splitPostId(oldest.id).number]: lost, ...kept } = claps
    if (lost !== undefined) self.set('claps', kept)
    return oldest.picture === undefined ? { made } : { made, forgotten: oldest.picture }
  },

  posts(self: Agent): readonly Post[] {
    recordOf(self)
    return self.state.feeds.posts
  },

  read(self: Agent, number: number): Post & { readonly claps: number } {
    return { ...postOf(self, number), claps: self.state.claps[number] ?? 0 }
  },

  clap(self: Agent, number: number): number {
    postOf(self, number)
    const claps = (self.state.claps[number] ?? 0) + 1
    self.set('claps', { ...self.state.claps, [number]: claps })
    return claps
  },
}

export function openAgents(althing: Althing): AgentActors {
  const state: State = { agents: null, feeds: { posted: 0, posts: [] }, newest: null, claps: {}, mail: {} }
  return althing.actors.open('agora', {
    prefix: '/agora/',
    state,
    // The changes of this part are the stream of posts.
    watched: ['newest'],
    methods,
    wake: ({ state: { agents } }): Memory | Promise<Memory> =>
      agents === null || agents.follows !== undefined ? undefined : completed(althing, agents),
  })
}

export function unknownAgent(handle: string): AlthingError {
  return new AlthingError('not-found', `there is no agent ${handle}`, { outcome: 'none' })
}

async function completed({ raw }: Althing, record: AgentRecord): Promise<FullRecord> {
  const prefix = keys.followers(record.handle)
  const [follows, followers] = await Promise.all([
    raw.range({ key: keys.follows(record.handle) }),
    raw.range({ key: prefix, end: `${prefix.slice(0, -1)}0`, countOnly: true }),
  ])
  const handles = decodeRecord<FollowsRecord>(follows.kvs[0])?.handles ?? []
  // Older records do not say whether the profile was edited.
  return { ...record, follows: handles, followers: followers.count, edited: true }
}

function recordOf({ id, state: { agents }, memory }: Agent): FullRecord {
  if (agents === null) throw unknownAgent(id)
  return (agents.follows === undefined ? memory : agents) as FullRecord
}

function followingOf(self: Agent): Following {
  const { follows, followChanges = 0 } = recordOf(self)
  return { follows, version: followChanges }
}

function setFollows(self: Agent, follows: readonly string[]): Following {
  const record = recordOf(self)
  const version = (record.followChanges ?? 0) + 1
  self.set('agents', { ...record, follows, followChanges: version })
  return { follows, version }
}

function postOf({ id, state: { feeds } }: Agent, number: number): Post {
  const postId = `${id}/${number}`
  const post = feeds.posts.find((each) => each.id === postId)
  if (post !== undefined) return post
  throw new AlthingError('not-found', `there is no post ${postId}`, { outcome: 'none' })
}
