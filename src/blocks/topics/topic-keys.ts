import type { ProcessRecord } from '../../core/base/version.ts'
import { type ByteString, prefixRange } from '../../core/base/bytes.ts'
import { keySegment } from '../../core/block/names.ts'
import type { Anchor } from './anchor.ts'
import type { Assignment } from './topic-types.ts'

/**
 * The store keys of topics, under this prefix:
 *
 * NAME/log                       the separate log that holds the topic
 * NAME/producers/PRODUCER        its mod revision is the epoch of the producer of that name
 * NAME/configured/OPTION         `configure` has set `retention` or `compact`, so opening does not change it
 * NAME/events/…                  only in an event store's topic
 * NAME/feeds/PREFIX/late/ID      keys that a deposed feed may have published after its successor
 * NAME/groups/GROUP/members/ID   attached to the member's lease
 * NAME/groups/GROUP/offsets/N    where the group resumes in partition N
 * NAME/groups/GROUP/owners/N     attached to the member's lease; the create revision is the fencing token
 * NAME/groups/GROUP/plan         which member should own which partition
 * NAME/dead/GROUP/N-OFFSET       a message that the group's handler gave up on
 * NAME/replays/GROUP/N-OFFSET    such a message, until the owner of partition N has handled it again
 * _writers/store                 the ID of this store, which prefixes the IDs of its writers
 * _writers/logs/PLACE            the incarnation of this store that uses that log
 * _writers/logs/@note/ID         the mark of another store that uses this store's log
 * _writers/ID/alive              attached to a transaction writer's lease; no topic's name begins with `_`
 * _writers/ID/decision           the writer's last committed transaction
 */
export const topicsPrefix = '/althing/topics/'
export const writersPrefix = `${topicsPrefix}_writers/`
export const storeIdKey = `${writersPrefix}store`

export interface MemberRecord extends ProcessRecord {
  readonly assignment: Assignment
}

export interface OwnerRecord {
  readonly member: string
}

export interface OffsetRecord {
  readonly offset: number
  readonly anchor?: Anchor | undefined
  /** Set if the log's native transactions also move the offset, so that the log's offset may be ahead. */
  readonly isNative?: boolean | undefined
  readonly begun?: Begun | undefined
}

/** Counts crashes: owners have started this message `count` times in a row, and none is known to have survived it. */
export interface Begun {
  readonly offset: number
  readonly count: number
}

export interface PlanRecord {
  /** Oldest first. */
  readonly members: readonly string[]
  /** The member assigned to each partition. */
  readonly owners: readonly string[]
}

export function topicPrefix(topic: string): ByteString {
  return `${topicsPrefix}${topic}/`
}

export function eventsPrefix(topic: string): ByteString {
  return `${topicPrefix(topic)}events/`
}

export function groupsPrefix(topic: string): ByteString {
  return `${topicPrefix(topic)}groups/`
}

export function writerKeys(id: string): { readonly alive: ByteString; readonly decision: ByteString } {
  const prefix = `${writersPrefix}${encodeURIComponent(id)}/`
  return { alive: `${prefix}alive`, decision: `${prefix}decision` }
}

type Kind = 'members' | 'offsets' | 'owners'

export type GroupKeys = ReturnType<typeof groupKeys>

export function groupKeys(topic: string, group: string) {
  const segment = keySegment('group', group)
  const prefix = `${groupsPrefix(topic)}${segment}/`
  return {
    topic,
    group,
    prefix,
    plan: `${prefix}plan`,
    of: (kind: Kind, id: string | number) => `${prefix}${kind}/${id}`,
    range: (kind: Kind) => prefixRange(`${prefix}${kind}/`),
    /** The prefix of dead letters or replays. It is outside `prefix`, which every member reads in full. */
    letters: (kind: 'dead' | 'replays') => `${topicPrefix(topic)}${kind}/${segment}/`,
  }
}
