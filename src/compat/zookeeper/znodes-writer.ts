import { AlthingError } from '../../core/contracts/errors.ts'
import type { Compare, KeyValue, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { counterFrom, type PathRead } from '../../blocks/tree/tree-node.ts'
import { TreePlan, type TreePlanOptions } from '../../blocks/tree/tree-plan.ts'
import { transactionOf, type TreeTransaction } from '../../blocks/tree/tree-transaction.ts'
import type { TreeCopy } from './znodes-copy.ts'
import type { Turns } from './znodes-turns.ts'

/** For so long a change is planned again when others were faster. */
const retryForMs = 30_000

export interface Change<Result> {
  readonly store: Store
  /** Must hold too. Once it has failed, `build` must throw. */
  readonly fence?: Compare | undefined
  /** The parent from which it takes a sequential number. Only a hint, which saves a plan. */
  readonly numbersBelow?: string | undefined
  /** Called with each path before it is read. May throw. */
  readonly look?: (path: string) => void
  readonly permit?: TreePlanOptions['permit']
  /** Applies its steps, or throws. Called once for each attempt. */
  readonly build: (plan: TreePlan) => Result
}

export interface Committed<Result> {
  readonly result: Result
  readonly revision: number
  /** The time that it was planned with. */
  readonly nowMs: number
}

interface Planned<Result> extends Omit<Committed<Result>, 'revision'> {
  readonly txn: TreeTransaction
}

/** The counter of a parent as it will be when all that is in flight has been committed. */
interface Forecast {
  counter: KeyValue
}

/** Commits changes in one round of consensus: it plans on the own copy, and plans again if the compares show that the copy was behind. */
export class TreeWriter {
  readonly #world: World
  readonly #copy: TreeCopy
  readonly #turns: Turns
  readonly #forecasts = new Map<string, Forecast>()

  constructor(world: World, copy: TreeCopy, turns: Turns) {
    this.#world = world
    this.#copy = copy
    this.#turns = turns
  }

  /** Resolves when the own copy holds the change. Rejects with what `build` throws on a copy that is at least as new as this call. */
  async commit<Result>(change: Change<Result>): Promise<Committed<Result>> {
    const untilMs = this.#world.clock.monotonicMs() + retryForMs
    let isFresh = false
    let hasLost = false
    do {
      const attempt = this.#attempt(change, isFresh, hasLost)
      if (attempt !== undefined) {
        const committed = await attempt
        if (committed !== undefined) return committed
        hasLost = true
      }
      await this.#copy.sync()
      isFresh = true
    } while (this.#world.clock.monotonicMs() < untilMs)
    throw new AlthingError('conflict', `others kept changing these nodes for ${retryForMs} ms`, {
      outcome: 'none',
      retryable: true,
    })
  }

  /** Undefined: it was refused, but perhaps only because the copy is behind. */
  #plan<Result>(
    { look, permit, build, fence }: Change<Result>,
    isFresh: boolean,
  ): Planned<Result> | undefined {
    const nowMs = Math.round(this.#world.clock.wallMs())
    const read = (path: string): PathRead => {
      look?.(path)
      return this.#read(path)
    }
    const plan = new TreePlan({ read, nowMs, permit })
    try {
      const result = build(plan)
      const txn = transactionOf(plan, { commutes: true })
      if (fence !== undefined) txn.compare.push(fence)
      return { result, nowMs, txn }
    } catch (error) {
      if (isFresh) throw error
      return undefined
    }
  }

  #read(path: string): PathRead {
    const read = this.#copy.read(path)
    const counter = this.#forecasts.get(path)?.counter
    if (counter === undefined || counterFrom(counter).next <= counterFrom(read.counter).next) return read
    // A deletion compares this revision with the number of children, which is not forecast either.
    return { ...read, counter: { ...counter, modRevision: read.counter?.modRevision ?? 0 } }
  }

  /** Sends it now, or plans it in this door's turn. Undefined: see `#plan`. */
  #attempt<Result>(
    change: Change<Result>,
    isFresh: boolean,
    hasLost: boolean,
  ): Promise<Committed<Result> | undefined> | undefined {
    const { numbersBelow } = change
    if (!isFresh && numbersBelow !== undefined && this.#turns.isInLine(numbersBelow))
      return this.#inTurn(numbersBelow, change)
    const planned = this.#plan(change, isFresh)
    if (planned === undefined) return undefined
    const contended = planned.txn.counted.find(
      ({ path, counter }) => hasLost || (counter !== undefined && this.#turns.isContended(path)),
    )
    if (contended === undefined) return this.#send(change.store, planned)
    return this.#inTurn(contended.path, change)
  }

  #inTurn<Result>(parent: string, change: Change<Result>): Promise<Committed<Result> | undefined> {
    return new Promise((resolve) => {
      this.#turns.take(parent, () => {
        const again = this.#plan(change, false)
        resolve(again === undefined ? undefined : this.#send(change.store, again))
      })
    })
  }

  /** Undefined: a compare has failed. */
  async #send<Result>(
    store: Store,
    { txn, result, nowMs }: Planned<Result>,
  ): Promise<Committed<Result> | undefined> {
    const forecasts = txn.counted.flatMap(({ path, counter }) => {
      if (counter === undefined) return []
      const forecast = this.#forecasts.get(path) ?? { counter }
      forecast.counter = counter
      this.#forecasts.set(path, forecast)
      return { path, counter, forecast }
    })
    let isCommitted = false
    try {
      const { succeeded, revision } = await store.txn({ compare: txn.compare, then: txn.then })
      if (!succeeded) return undefined
      await (txn.then.length === 0 ? this.#copy.sync() : this.#copy.reach(revision))
      isCommitted = true
      return { result, revision, nowMs }
    } finally {
      for (const { path, counter, forecast } of forecasts) {
        const isOver = !isCommitted || forecast.counter === counter
        if (isOver && this.#forecasts.get(path) === forecast) this.#forecasts.delete(path)
      }
    }
  }
}
