import { invalidArgument } from '../../core/contracts/errors.ts'
import type { Clock } from '../../core/contracts/world.ts'
import type { Operation } from '../history/operation.ts'
import { LinearizationSearch, type SearchVerdict } from './linearization-search.ts'
import type { DecodedOperation, SequentialModel, WholeHistoryFault } from './sequential-model.ts'
import type { Verdict } from './verdict.ts'

/** Options for {@link checkLinearizability}. */
export interface LinearizabilityOptions {
  /** The clock that measures the time limit. */
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** The time limit in milliseconds, after which the verdict is `unknown`. Default: 60,000. */
  readonly timeLimitMs?: number
  /**
   * The approximate memory limit in 32-bit words, beyond which the verdict is `unknown`. Default: 128 Mi
   * words (512 MiB).
   */
  readonly memoryWordsMax?: number
  /** Called about every {@link sliceSteps} steps. */
  readonly onProgress?: (progress: CheckProgress) => void
}

/** The progress of a linearizability check. */
export interface CheckProgress {
  /** The number of partitions checked so far. */
  readonly partsDone: number
  /** The number of independently checked partitions of the history. */
  readonly parts: number
  /** The number of search steps taken. */
  readonly steps: number
}

/** The result of {@link checkLinearizability}. */
export interface LinearizabilityResult {
  /** The result. `unknown` means that the check reached a limit before deciding; do not treat that as a pass. */
  readonly verdict: Verdict
  /** The limit that was reached, if the verdict is `unknown`. */
  readonly reason?: string
  /** The model's name. */
  readonly model: string
  /** The number of operations checked, excluding failed ones, which had no effect. */
  readonly operations: number
  /** The number of independently checked partitions of the history. */
  readonly parts: number
  /** The number of search steps taken. */
  readonly steps: number
  /** How long the check took, in milliseconds. */
  readonly elapsedMs: number
  /** The details of the violation, if one was found. */
  readonly violation?: LinearizabilityViolation
}

/** Evidence that a history is not linearizable. */
export interface LinearizabilityViolation {
  /** The partition of the history that is not linearizable. For most models, this is a key. */
  readonly part: string
  /** All operations in the failing partition. */
  readonly operations: readonly Operation[]
  /** The longest valid ordering of operations that the search found. */
  readonly longest: readonly Operation[]
  /** A readable description of the model's state after the operations in `longest`. */
  readonly stateAfterLongest: string
  /**
   * The operation that had to take effect next in that ordering, but whose recorded result would be
   * impossible there.
   */
  readonly blocked: Operation | undefined
  /** A readable description of the violation. */
  readonly message: string
}

interface Part<State, Op> {
  readonly name: string
  readonly operations: readonly DecodedOperation<Op>[]
  readonly search: LinearizationSearch<State, Op>
}

/** The number of search steps between two reads of the clock. */
const sliceSteps = 16_384
/** A partition's search gets this many steps in its first turn, and `budgetGrowth` times more in each later one. */
const firstBudgetSteps = 16_384
const budgetGrowth = 4
const timeLimitMsDefault = 60_000
const memoryWordsMaxDefault = 128 * 1024 * 1024

/**
 * Checks whether a history is linearizable under `model` (Herlihy and Wing, 1990): each operation must appear
 * to take effect at one instant between its call and its return. Partitions are searched in turns, so a hard
 * one cannot hide a violation in another.
 * @throws `invalid-argument` if the model does not support an operation.
 *
 * @example
 * ```ts
 * import { checkLinearizability, kvModel } from 'althing/testing/checkers'
 * import { parseHistory } from 'althing/testing/history'
 *
 * declare const text: string
 * const { verdict } = checkLinearizability(kvModel(), parseHistory(text), { clock: world.clock })
 * ```
 */
export function checkLinearizability<State, Op>(
  model: SequentialModel<State, Op>,
  operations: readonly Operation[],
  options: LinearizabilityOptions,
): LinearizabilityResult {
  const startedAt = options.clock.monotonicMs()
  const effective = operations.filter((operation) => operation.outcome !== 'fail')
  const parts = createParts(model, effective)
  const finish = (verdict: Verdict, more: Partial<LinearizabilityResult> = {}): LinearizabilityResult => ({
    verdict,
    model: model.name,
    operations: effective.length,
    parts: parts.length,
    steps: parts.reduce((sum, { search }) => sum + search.steps, 0),
    elapsedMs: options.clock.monotonicMs() - startedAt,
    ...more,
  })
  const fault = model.checkWhole?.(parts.flatMap((part) => part.operations))
  if (fault !== undefined) return finish('violation', { violation: wholeViolation(fault) })
  const outcome = takeTurns(parts, startedAt, options)
  if (outcome.verdict === 'violation')
    return finish('violation', { violation: describe(model, outcome.part) })
  return finish(outcome.verdict, outcome.verdict === 'unknown' ? { reason: outcome.reason } : {})
}

/** Splits the history into partitions, and creates a search for each. */
function createParts<State, Op>(
  model: SequentialModel<State, Op>,
  operations: readonly Operation[],
): Part<State, Op>[] {
  const named = model.partition?.(operations) ?? new Map([['', operations]])
  return [...named].map(([name, members]) => {
    const decoded = relevantOperations(model, members)
    return { name, operations: decoded, search: new LinearizationSearch(model, decoded) }
  })
}

/**
 * Decodes the operations that the verdict depends on. Failed ones had no effect. Among those of unknown outcome,
 * reads and unobserved writes could be placed after everything else, and would only multiply the orders to try.
 */
export function relevantOperations<State, Op>(
  model: SequentialModel<State, Op>,
  operations: readonly Operation[],
): DecodedOperation<Op>[] {
  const decoded = operations
    .filter(({ outcome }) => outcome !== 'fail')
    .map((operation) => ({ operation, op: model.decode(operation) }))
    .filter(({ operation, op }) => operation.outcome === 'ok' || !model.isObservation(op))
    .sort((a, b) => a.operation.calledAt - b.operation.calledAt || a.operation.index - b.operation.index)
  const isUnobserved = model.unobserved?.(decoded)
  if (isUnobserved === undefined) return decoded
  return decoded.filter(({ operation, op }) => operation.outcome === 'ok' || !isUnobserved(op))
}

type Found<State, Op> =
  | { readonly verdict: 'ok' }
  | { readonly verdict: 'violation'; readonly part: Part<State, Op> }
  | { readonly verdict: 'unknown'; readonly reason: string }

/** Searches the partitions in turns, with growing budgets, until all pass, one fails or a limit is reached. */
function takeTurns<State, Op>(
  parts: readonly Part<State, Op>[],
  startedAt: number,
  options: LinearizabilityOptions,
): Found<State, Op> {
  const limits = new Limits(parts.length, startedAt, options)
  let running = parts
  for (let budget = firstBudgetSteps; running.length > 0; budget *= budgetGrowth) {
    const unfinished: Part<State, Op>[] = []
    for (const part of running) {
      const verdict = spend(part, budget, limits)
      if (verdict === 'violation') return { verdict, part }
      if (verdict === 'running') unfinished.push(part)
      const reason = limits.reached()
      const isWorkLeft = unfinished.length > 0 || part !== running.at(-1)
      if (reason !== undefined && isWorkLeft) return { verdict: 'unknown', reason }
    }
    running = unfinished
  }
  return { verdict: 'ok' }
}

/** Gives `part` up to `budget` steps, in slices. */
function spend<State, Op>(part: Part<State, Op>, budget: number, limits: Limits): SearchVerdict {
  const { search } = part
  let verdict: SearchVerdict = 'running'
  for (let spent = 0; spent < budget && verdict === 'running'; spent += sliceSteps) {
    const steps = search.steps
    const words = search.memoryWords
    verdict = search.run(sliceSteps)
    limits.spent(search.steps - steps, search.memoryWords - words)
    if (verdict !== 'running') limits.partDone()
    if (limits.reached() !== undefined) break
  }
  return verdict
}

/** Adds up the time and memory that all searches have used, and compares that with the limits. */
class Limits {
  readonly #options: LinearizabilityOptions
  readonly #startedAt: number
  readonly #parts: number
  #partsDone = 0
  #steps = 0
  #words = 0
  #stepsAtLastCheck = 0
  #reason: string | undefined

  constructor(parts: number, startedAt: number, options: LinearizabilityOptions) {
    const { timeLimitMs } = options
    if (timeLimitMs !== undefined && !(timeLimitMs >= 0)) {
      throw invalidArgument('timeLimitMs', timeLimitMs, 'a number >= 0')
    }
    this.#options = options
    this.#startedAt = startedAt
    this.#parts = parts
  }

  spent(steps: number, words: number): void {
    this.#steps += steps
    this.#words += words
  }

  partDone(): void {
    this.#partsDone += 1
  }

  /** Returns the limit that was reached, if any. It checks only once in {@link sliceSteps} steps. */
  reached(): string | undefined {
    if (this.#steps - this.#stepsAtLastCheck < sliceSteps) return this.#reason
    this.#stepsAtLastCheck = this.#steps
    const {
      clock,
      onProgress,
      timeLimitMs = timeLimitMsDefault,
      memoryWordsMax = memoryWordsMaxDefault,
    } = this.#options
    onProgress?.({ partsDone: this.#partsDone, parts: this.#parts, steps: this.#steps })
    if (clock.monotonicMs() - this.#startedAt >= timeLimitMs) {
      this.#reason = `the time limit of ${timeLimitMs} ms was reached`
    } else if (this.#words > memoryWordsMax) {
      this.#reason = `the memory bound of ${memoryWordsMax} words was reached`
    }
    return this.#reason
  }
}

function describe<State, Op>(
  model: SequentialModel<State, Op>,
  part: Part<State, Op>,
): LinearizabilityViolation {
  const { placed, blocked } = part.search.longest
  const state = placed.reduce<State>((before, { op }) => model.step(before, op) ?? before, model.initial)
  const where = part.name === '' ? '' : ` of ${part.name}`
  return {
    part: part.name,
    operations: part.operations.map(({ operation }) => operation),
    longest: placed.map(({ operation }) => operation),
    stateAfterLongest: model.describeState(state),
    blocked: blocked?.operation,
    message: `no order of the operations${where} gives the results seen`,
  }
}

function wholeViolation(fault: WholeHistoryFault): LinearizabilityViolation {
  return {
    part: '',
    operations: fault.operations,
    longest: [],
    stateAfterLongest: '',
    blocked: fault.operations.at(-1),
    message: fault.message,
  }
}
