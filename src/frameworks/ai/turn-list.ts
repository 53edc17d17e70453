// The ordered list of a chat's turns, as pure functions (docs/design/agents.md#a-chat-is-a-list-of-turns).
//
//     [ ended … ] [ running ] [ waiting … ]
//
//     waiting -> running -> saved
//                   |  \-> saving -> saved       the answer is complete, but its save is slow
//                   \----------\---> unsaved -> saved
//
// Turns begin in the order of the list, and are saved in that order. Only the last one that has begun may act.
import type { WhenBusy } from './conversation.ts'

export interface ListedTurn {
  readonly id: string
  readonly state: 'waiting' | 'running' | 'saving' | 'unsaved' | 'saved'
  /** The digest of its request. */
  readonly request: string
  /** The id of the message that it answers, or continues. */
  readonly message: string | undefined
  /** True if it adds to the assistant's last message, as after an approval. */
  readonly continues: boolean
  /** If it brings the results of a browser's tools: how far the message had got with them. */
  readonly continuesAt?: number | undefined
  /** True if its request has brought the conversation, and not only a new message. */
  readonly isWhole?: true | undefined
  /** True if it edits or regenerates an earlier message. */
  readonly replaces?: true | undefined
  /** True if the running turn should give way to it at the next model call. */
  readonly steers?: true | undefined
  /** Set if `chat.send` has added it: the path of the workflow run that has called that, or else `''`. */
  readonly sender?: string | undefined
  /** True once it should be terminated. Its message is still saved. */
  readonly isStopped?: true | undefined
  /** True if a message has stopped it, and not the user's Stop. Its approved calls then get their results first. */
  readonly finishesCalls?: true | undefined
  /** The id of its answer, once that is complete. */
  readonly answer?: string | undefined
  /** True once its page was told that it is parked. That ends the page's response, although the turn goes on. */
  readonly wasParked?: true | undefined
  /** The ids of earlier answers that its page lacked, or had only in part. */
  readonly missed?: readonly string[] | undefined
  /** Its answer waits for the page, as for an approval. Until this wall time, queued turns wait too. */
  readonly holdsUntilMs?: number | undefined
  /** How often its save has failed. */
  readonly failures?: number | undefined
  /** The latest wall time at which a save was still in flight, although the turn's run had ended. */
  readonly savingAtMs?: number | undefined
  /** True once a save that was in flight when its run ended has returned. */
  readonly hasLanded?: true | undefined
  /** Identifies an operator's latest resume or restart. Each of those ends, and is saved, once more. */
  readonly rerun?: string | undefined
  /** The ids of a resumed turn's earlier endings, whose saves may still be in flight. */
  readonly follows?: readonly string[] | undefined
  /** The messages of the latest turns that have left the list before it. */
  readonly earlier?: readonly string[] | undefined
}

export type TurnList = readonly ListedTurn[]

/** A chat refuses a message while it has this many turns that are not saved. */
export const maxOpenTurns = 100
const maxEarlier = 8

export const isActive = ({ state }: ListedTurn): boolean => state === 'waiting' || state === 'running'
export const isOpen = ({ state }: ListedTurn): boolean => state !== 'saved'

/** Whether it has completed after its page was shown an error. */
export function hasLateAnswer({ answer, wasParked, rerun }: ListedTurn): boolean {
  return answer !== undefined && (wasParked === true || rerun !== undefined)
}

/** The last turn that has begun. */
export function currentOf(list: TurnList): ListedTurn | undefined {
  return list.findLast(({ state }) => state !== 'waiting')
}

/** The turns before this one that are not saved yet. Without an `id`, or for an unlisted one, there are none. */
export function openBefore(list: TurnList, id: string): TurnList {
  return list
    .slice(
      0,
      Math.max(
        0,
        list.findIndex((turn) => turn.id === id),
      ),
    )
    .filter(isOpen)
}

/** Whether a message waits to steer the running turn. */
export function isSteered(list: TurnList): boolean {
  const next = list.find(({ state }) => state === 'waiting')
  return next?.steers === true && next.isStopped !== true
}

/** Names one ending of a turn. It is the id of the run that saves it late, and the idempotency key of that save. */
export function endingIdOf({ id, rerun }: Pick<ListedTurn, 'id' | 'rerun'>): string {
  return rerun === undefined ? id : `${id}-${rerun}`
}

/** Changes one turn, and drops the saved ones that nothing needs any more. */
export function withChange(list: TurnList, id: string, change: Partial<ListedTurn>): TurnList {
  const changed = list.map((turn) => (turn.id === id ? { ...turn, ...change } : turn))
  const firstOpen = changed.findIndex(isOpen)
  const dropped = firstOpen === -1 ? changed.length - 1 : firstOpen - 1
  if (dropped <= 0) return changed
  const earlier = recentMessages(changed.slice(0, dropped)).slice(-maxEarlier)
  return changed.slice(dropped).with(0, { ...(changed[dropped] as ListedTurn), earlier })
}

/** The ids of the latest messages that the chat has accepted, even if an edit has since replaced them. */
export function recentMessages(list: TurnList): string[] {
  return list.flatMap(({ earlier = [], message = [] }) => earlier.concat(message))
}

/**
 * The user's Stop, or that `by` the turn of a new message. It reaches the running turn and the user's waiting messages,
 * but not those of the server.
 */
export function stopped(list: TurnList, by?: ListedTurn): TurnList {
  const staysWaiting = (turn: ListedTurn): boolean => turn.state === 'waiting' && turn.sender !== undefined
  const others = withoutHold(list).filter((turn) => !staysWaiting(turn))
  return [...others.map((turn) => stop(turn, list, by)), ...list.filter(staysWaiting)]
}

/** Adds a turn, which is `waiting`. It is `running` instead if nothing comes before it. */
export function withTurn(list: TurnList, turn: ListedTurn, whenBusy: WhenBusy, nowMs: number): TurnList {
  const before = roomFor(list, turn, whenBusy, nowMs)
  // A turn is as good as running if it waits only for stopped ones to end.
  const [first] = list.filter(isActive)
  const successor = first?.isStopped ? list.find((other) => isActive(other) && !other.isStopped) : undefined
  const isAhead = (other: ListedTurn): boolean =>
    other.state !== 'waiting' ||
    other.isStopped === true ||
    other.replaces === true ||
    (whenBusy === 'steer' && (other.steers === true || other.id === successor?.id))
  const at = whenBusy === 'queue' ? before.length : before.findLastIndex(isAhead) + 1
  const added = before.toSpliced(at, 0, { ...turn, steers: whenBusy === 'steer' || undefined })
  const next = nextOf(added, nowMs)
  return next?.do === 'begin' && next.turn.id === turn.id
    ? withChange(added, turn.id, { state: 'running' })
    : added
}

/** What must happen next to the first turn that has not ended. `check` means: find out whether it is still running. */
export function nextOf(
  list: TurnList,
  nowMs: number,
): { readonly do: 'stop' | 'check' | 'hold' | 'begin'; readonly turn: ListedTurn } | undefined {
  const turn = list.find(isActive)
  if (turn === undefined) return undefined
  if (turn.isStopped === true) return { do: 'stop', turn }
  if (turn.state === 'running') return { do: 'check', turn }
  // A stopped turn may still complete with an open approval, but the user has moved on.
  const { holdsUntilMs = 0, isStopped } = currentOf(list) ?? {}
  const isHeld = holdsUntilMs > nowMs && isStopped !== true && turn.steers !== true
  return { do: isHeld ? 'hold' : 'begin', turn }
}

/** Lets a resumed or restarted turn run again. Returns `undefined` if a later turn has begun, so that it is void. */
export function reopened(list: TurnList, id: string, rerun: string): TurnList | undefined {
  const turn = list.find((each) => each.id === id)
  if (turn?.rerun === rerun) return list
  if (turn === undefined || turn !== currentOf(list)) return undefined
  const fresh = { isStopped: undefined, failures: undefined, hasLanded: undefined, holdsUntilMs: undefined }
  const follows = isOpen(turn) ? [...(turn.follows ?? []), endingIdOf(turn)] : undefined
  return withChange(list, id, { ...fresh, state: 'running', rerun, follows })
}

export function withoutHold(list: TurnList): TurnList {
  return list.map((turn) => ({ ...turn, holdsUntilMs: undefined }))
}

function stop(turn: ListedTurn, list: TurnList, by: ListedTurn | undefined): ListedTurn {
  if (!isActive(turn)) return turn
  // An edit voids the running turn with its approvals, unless it only replaces a message that waits behind that.
  const waits = ({ state, message }: ListedTurn): boolean => state === 'waiting' && message === by?.message
  const spares = by !== undefined && (by.replaces !== true || list.some(waits))
  const mayFinish = turn.state === 'running' && (turn.isStopped !== true || turn.finishesCalls === true)
  return { ...turn, isStopped: true, finishesCalls: (spares && mayFinish) || undefined }
}

function roomFor(list: TurnList, added: ListedTurn, whenBusy: WhenBusy, nowMs: number): TurnList {
  const { continues, sender } = added
  // The messages that wait behind an approval keep waiting behind its answer. So do the user's behind the server's.
  if (continues || (whenBusy === 'stop' && sender !== undefined)) {
    // The server also stops a turn that is about to begin. Its page is waiting, and could answer no approval meanwhile.
    const isHeld = nextOf(list, nowMs)?.do === 'hold'
    const next = continues || isHeld ? undefined : list.find((turn) => isActive(turn) && !turn.isStopped)
    return withoutHold(list).map((turn) =>
      turn.state === 'running' || turn.id === next?.id ? stop(turn, list, added) : turn,
    )
  }
  if (whenBusy === 'stop') return stopped(list, added)
  // A user who writes instead of answering an approval has moved on.
  return sender === undefined ? withoutHold(list) : list
}
