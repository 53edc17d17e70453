import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import { isWholeNumber, wholeNumber } from '../../core/contracts/whole-number.ts'
import type { ElectionEffect, ElectionOptions, ElectionRole, ElectionState, NodeId } from './types.ts'

/** The state that the bully and ring elections share: a node's role, term and leader, and the step's effects. */
export class Standing<Message> {
  #state: ElectionState = { role: 'follower', term: 0, leader: 0 }
  #reported: ElectionState = this.#state
  #effects: ElectionEffect<Message>[] = []
  #sequence = 0
  /** The highest term that this node has heard of, from any node. */
  termSeen = 0

  get state(): ElectionState {
    return this.#state
  }

  get role(): ElectionRole {
    return this.#state.role
  }

  get leader(): NodeId {
    return this.#state.leader
  }

  get term(): number {
    return this.#state.term
  }

  /** This node's lowest term above all that it has seen. A term's remainder names its owner, so none is shared. */
  nextTerm({ id, members }: ElectionOptions): number {
    const rank = [...members].sort((a, b) => a - b).indexOf(id)
    const base = Math.floor(this.termSeen / members.length) * members.length + rank + 1
    return base > this.termSeen ? base : base + members.length
  }

  /** Whether a leader's announcement is older than what this node knows, and must be ignored. */
  isOutdated(leader: NodeId, term: number, isEligible: boolean): boolean {
    // An ineligible node starts no election, so it must accept a leader that never saw its term.
    if (!isEligible && this.leader === 0) return false
    return term < this.term || (term === this.term && leader < this.leader)
  }

  heardTerm(term: number): void {
    this.termSeen = Math.max(this.termSeen, term)
  }

  set(role: ElectionRole, leader: NodeId, term: number = this.term): void {
    this.#state = { role, term, leader }
    this.heardTerm(term)
  }

  send(message: Message): void {
    this.#effects.push({ type: 'send', message })
  }

  /** Reads the last term led from the state that {@link Standing.take} persisted. Throws `corrupt`. */
  static termIn(state: Uint8Array): number {
    const term = Number(textFromBytes(state))
    if (Number.isSafeInteger(term) && term >= 0) return term
    throw new AlthingError(
      'corrupt',
      "the saved election state is not a valid term number: the file in the elector's folder may be damaged",
    )
  }

  /** Returns the step's effects. A state change precedes the messages, so a leader stops before others hear of it. */
  take(): ElectionEffect<Message>[] {
    const sends = this.#effects
    this.#effects = []
    const { role, term, leader } = this.#state
    const reported = this.#reported
    if (role === reported.role && term === reported.term && leader === reported.leader) return sends
    this.#reported = this.#state
    const changed = { type: 'stateChanged', role, term, leader } as const
    if (role !== 'leader') return [changed, ...sends]
    this.#sequence += 1
    const state = bytesFromText(String(term))
    return [{ type: 'persist', sequence: this.#sequence, state }, changed, ...sends]
  }
}

const maxMembers = 1_000

export function checkElectionOptions(options: ElectionOptions): void {
  const { id, members, delayMsMax, heartbeatMs, term } = options
  const areNumbers = members.every((member) => isWholeNumber(member, 1))
  if (!areNumbers || new Set(members).size !== members.length || members.length > maxMembers)
    throw invalidArgument('members', members, `up to ${maxMembers} different whole numbers > 0`)
  if (!members.includes(id)) throw invalidArgument('id', id, "the id of one of the election's members")
  wholeNumber('term', term, 0)
  for (const [name, value] of Object.entries({ delayMsMax, heartbeatMs }))
    if (!(value > 0 && value <= 3_600_000))
      throw invalidArgument(name, value, 'milliseconds > 0, up to an hour')
}
