import { exactJson } from '../../../core/base/exact-json.ts'
import type { RunRecord } from '../model/run-record.ts'
import { valueIn } from '../model/values.ts'

/** The first value of a run's stored state that a replay has changed. */
export interface StateChange {
  /** Such as `state.fees.0`. */
  readonly field: string
  /** Both values. They may be personal data, so they stay out of logs. */
  readonly values: string
}

/** A crash may leave the stored state a few calls behind the stored steps. */
const maxRecent = 4
const valueChars = 80

/**
 * Compares the states that a replay publishes with the stored one. Nothing else reveals a constant that a deploy
 * changed.
 */
export class StateDrift {
  /** The stored state as JSON text. Absent if there is nothing to compare, or once the replay has set the same. */
  #stored: string | undefined
  readonly #recent: string[] = []

  constructor({ output, steps, status }: RunRecord) {
    // A run without steps has the state of the run that it continues.
    if (output.isStateFromStep !== true && steps.length > 0 && status.state === 'running')
      this.#stored = output.state
  }

  /** Call it with each state that the function sets before its first new outcome. */
  see(state: string): void {
    if (state === this.#stored) this.#stored = undefined
    if (this.#stored !== undefined && this.#recent.push(state) > maxRecent) this.#recent.shift()
  }

  get change(): StateChange | undefined {
    if (this.#stored === undefined) return undefined
    const stored = valueIn(this.#stored)
    const changes = this.#recent.map((state) => firstChange('state', stored, valueIn(state)))
    return changes.includes(undefined) ? undefined : changes.at(-1)
  }
}

/** A field that only the replayed state has counts as no change. */
function firstChange(field: string, stored: unknown, replayed: unknown): StateChange | undefined {
  if (!hasFields(stored) || !hasFields(replayed)) {
    const [before, after] = [stored, replayed].map((value) => exactJson(value) || 'undefined')
    if (before === after) return undefined
    return { field, values: `from ${before?.slice(0, valueChars)} to ${after?.slice(0, valueChars)}` }
  }
  for (const [name, value] of Object.entries(stored)) {
    const change = firstChange(`${field}.${name}`, value, replayed[name])
    if (change !== undefined) return change
  }
  return undefined
}

function hasFields(value: unknown): value is Record<string, unknown> {
  return Array.isArray(value) || Object.prototype.toString.call(value) === '[object Object]'
}
