// What a workflow publishes with `setState` and `setTags`. A replay passes through older values, which nobody may see.
// The stored state is also a fact: no work begins until the replay has set it again, at the point where it was set.
import { checkLoss } from '../../../core/contracts/check-loss.ts'
import { changesOf, type FactChange, publishedState } from '../model/facts.ts'
import { inputText } from '../model/json-text.ts'
import { stateAnchorOf, unanchored } from '../model/run-record.ts'
import { stateErrorIn, storableState } from '../model/values.ts'
import type { Components } from './components.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { checkedTags, maxTags, startTagsOf } from '../model/run-tags.ts'

type Deps = Pick<
  Components,
  'journal' | 'scheduler' | 'replay' | 'outcomes' | 'attempts' | 'facts' | 'failures'
>

export class PublishedState {
  readonly #deps: Deps
  /** The value last set, as JSON text, and its anchor: see `Output.stateAt`. */
  #latest: { readonly state: string; readonly at: number } | undefined
  #tags: readonly string[] | undefined
  /** The stored state, until the replay has confirmed it. */
  #unconfirmed: string | undefined
  /** How the replay's latest state differs from that one. */
  #changes: readonly FactChange[] = []

  constructor(deps: Deps) {
    const { record } = deps.journal
    this.#deps = deps
    this.#unconfirmed = stateAnchorOf(record) === unanchored ? undefined : record.output.state
    if (this.#unconfirmed !== undefined) deps.replay.doubt('state')
  }

  set(value: unknown): void {
    const { journal, scheduler, outcomes, attempts } = this.#deps
    const { lifecycle, record, dialect } = journal
    // A run with a dialect of its own only warns of a lossy value, since its history may have passed such a state.
    if (dialect === undefined) checkLoss('state', value)
    const state = storableState(inputText('state', value, Infinity, dialect))
    if (outcomes.hasPassedAnchor) this.#compare(state)
    if (!this.#isReplaying) lifecycle.note({ output: { isStateFromStep: attempts.size > 0 || undefined } })
    else if (record.output.isStateFromStep === true) return
    // A replay repeats neither the code of a step, nor the timing of the function's own timers and I/O.
    const isRepeatable = scheduler.isFunctionsTurn || (record.status.isFinal === true && attempts.size === 0)
    this.#latest = { state, at: isRepeatable ? outcomes.position : unanchored }
    this.publish()
  }

  setTags(given: readonly string[]): void {
    const tags = checkedTags(given ?? null) ?? []
    const { journal, scheduler, outcomes, attempts } = this.#deps
    const { lifecycle, record } = journal
    if (new Set([...startTagsOf(record), ...tags]).size > maxTags)
      throw invalidArgument('tags', tags, `at most ${maxTags}, together with those of the run's start`)
    const isFromStep = attempts.size > 0 && !scheduler.isFunctionsTurn
    // A replay does not repeat a step's code, so it must not bring back the tags that the step has replaced.
    this.#tags = isFromStep || outcomes.position < (record.output.tagsAt ?? 0) ? undefined : tags
    if (!isFromStep) return this.publish()
    lifecycle.note({ output: { tagsAt: outcomes.position + 1 } })
    lifecycle.setTags(tags)
  }

  /** Writes the latest values to the record, unless the replay has yet to catch up. */
  publish(): void {
    if ((this.#latest ?? this.#tags) === undefined || this.#isReplaying) return
    const { lifecycle, record } = this.#deps.journal
    const error = stateErrorIn(this.#latest?.state)
    if (error !== undefined && stateErrorIn(record.output.state) === undefined)
      this.#deps.failures.log('warn', 'a workflow goes on, but its state is too large to be read', error)
    if (this.#latest !== undefined) lifecycle.publish(this.#latest.state, this.#latest.at)
    if (this.#tags !== undefined) lifecycle.setTags(this.#tags)
  }

  /**
   * Call it when the function can get no further. It reports a changed state. If the code no longer sets one at that
   * point, it lets the held work begin instead, and returns true.
   */
  conclude(): boolean {
    if (this.#unconfirmed === undefined) return false
    if (this.#changes.length === 0) this.#confirm()
    else this.#deps.facts.report(this.#changes)
    return this.#changes.length === 0
  }

  /** True if the replay has so far set another state than the stored one. */
  get hasChanged(): boolean {
    return this.#changes.length > 0
  }

  /** Takes back what the function has published since it had this state. */
  restore(state: string | undefined): void {
    this.#latest = undefined
    this.#deps.journal.lifecycle.publish(state, unanchored)
  }

  #compare(state: string): void {
    const stored = this.#unconfirmed
    if (stored === undefined) return
    const nowMs = this.#deps.journal.world.clock.wallMs()
    // Nobody has read a state that is too large, so it is no fact.
    const isComparable = state !== stored && (stateErrorIn(stored) ?? stateErrorIn(state)) === undefined
    this.#changes = !isComparable ? [] : changesOf(publishedState, stored, state, nowMs)
    if (this.#changes.length === 0) this.#confirm()
  }

  #confirm(): void {
    this.#unconfirmed = undefined
    this.#deps.replay.resolve('state')
  }

  get #isReplaying(): boolean {
    const { replay, scheduler } = this.#deps
    return replay.isBehind || replay.hasDoubts || scheduler.isReplaying
  }
}
