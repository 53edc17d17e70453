// The SDK validates a call's input again at each replay. A schema that a deploy has made stricter would refuse a call
// that has already run, and the turn would no longer match its history.
import { asSchema, jsonSchema, type Schema, type ToolSet } from 'ai'
import { digestOf } from '../../core/block/digest.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import type { Turn } from './turn.ts'

/** Leaves most of a run's 100 patches to the application. */
const maxRefusals = 32
/** For each replay: how often each input was invalid, and how many of those were recorded. */
const invalidInputs = new WeakMap<object, { readonly counts: Map<string, number>; refusals: number }>()

/** A refusal is recorded as a patch, so a history that went on without that patch has accepted the input. */
function wasAccepted(workflow: Turn['workflow'], input: string): boolean {
  const seen = invalidInputs.get(workflow) ?? { counts: new Map<string, number>(), refusals: 0 }
  invalidInputs.set(workflow, seen)
  if (seen.refusals === maxRefusals) return false
  const count = (seen.counts.get(input) ?? 0) + 1
  seen.counts.set(input, count)
  const isRefused = workflow.patched(`invalid input ${input} ${count}`)
  if (isRefused) seen.refusals += 1
  return !isRefused
}

/** The inputs of one tool in one turn. */
export class ToolInputs {
  /** Replaces the tool's `inputSchema`. It also accepts an input that the history has accepted. */
  readonly schema: Schema
  readonly #outdated = new Map<unknown, Error>()

  constructor({ workflow }: Turn, toolName: string, { inputSchema }: ToolSet[string]) {
    const own = asSchema<unknown>(inputSchema)
    const validate: Schema['validate'] = async (value) => {
      const result = (await own.validate?.(value)) ?? { success: true, value }
      if (result.success || !wasAccepted(workflow, digestOf([toolName, value]).slice(0, 16))) return result
      this.#outdated.set(value, result.error)
      return { success: true, value }
    }
    this.schema = jsonSchema(() => own.jsonSchema, { validate })
  }

  /** Call it inside the tool's step: today's code must not get an input that only an earlier schema allowed. */
  assertCurrent(input: unknown): void {
    const error = this.#outdated.get(input)
    if (error !== undefined) throw reject(error)
  }
}
