import { AlthingError, invalidArgument, withOutcome, refusal } from '../../core/contracts/errors.ts'
import { isJoint, targetProblem } from '../../protocols/raft/configuration.ts'
import type { Configuration, NodeId, RaftEffect } from '../../protocols/raft/types.ts'

export type ChangeCallback = (error?: AlthingError) => void

type Refusal = Extract<RaftEffect, { type: 'configurationRefused' }>['reason']

const refusals: Readonly<Record<Refusal, string>> = {
  'not-leader': 'this node is not the leader',
  'in-progress': 'another membership change is in progress',
  'not-ready': 'this leader has not yet committed an entry of its term',
  transferring: 'a leadership transfer is in progress',
}

/** Holds the callback of each membership change requested here, until its final configuration is applied. */
export class ConfigurationChanges {
  readonly #requested = new Map<number, ChangeCallback>()
  /** The one change that is in the log, and not yet applied. */
  #appended: { readonly index: number; readonly done: ChangeCallback } | undefined

  /** Registers a change. Returns false, after calling `done`, if its target is invalid. */
  add(id: number, target: Configuration, done: ChangeCallback): boolean {
    const problem = targetProblem(target)
    if (problem !== undefined) {
      done(withOutcome(invalidArgument('target', target, `a configuration (${problem})`), 'none'))
      return false
    }
    this.#requested.set(id, done)
    return true
  }

  appended(id: number, index: number): void {
    const done = this.#requested.get(id)
    this.#requested.delete(id)
    if (done !== undefined) this.#appended = { index, done }
  }

  refused(id: number, reason: Refusal, leader: NodeId): void {
    const done = this.#requested.get(id)
    this.#requested.delete(id)
    const details = { reason, leader }
    done?.(refusal('unavailable', refusals[reason], details))
  }

  /** Called when the configuration at `index` is committed and applied. */
  applied(index: number, configuration: Configuration): void {
    const appended = this.#appended
    if (appended === undefined || index < appended.index || isJoint(configuration)) return
    this.#appended = undefined
    appended.done()
  }

  leadershipLost(): void {
    const appended = this.#appended
    this.#appended = undefined
    const problem =
      'leadership was lost before the change of the members was known to be committed; check the member list to see whether it took effect'
    appended?.done(new AlthingError('unavailable', problem, { outcome: 'unknown' }))
  }

  failAll(error: AlthingError): void {
    const requested = [...this.#requested.values()]
    const appended = this.#appended
    this.#requested.clear()
    this.#appended = undefined
    appended?.done(error)
    for (const done of requested) done(withOutcome(error, 'none'))
  }
}
