import { AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type { Compare, TxnReply } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { countOf, renumbered } from '../../core/model/wide-txn.ts'
import type { PathRead } from '../../blocks/tree/tree-node.ts'
import { parentOf } from '../../blocks/tree/tree-path.ts'
import { type StepResult, TreePlan, type TreePlanOptions } from '../../blocks/tree/tree-plan.ts'
import { transactionOf, type TreeTransaction } from '../../blocks/tree/tree-transaction.ts'
import type { EndpointStore } from '../endpoints/endpoint-store.ts'
import type { TreeCopy } from './znodes-copy.ts'
import { ZnodeRefusal } from './znodes-types.ts'

/** For so long a change is planned again when others were faster. */
const retryForMs = 30_000

export interface Run {
  readonly store: EndpointStore
  /** Must hold too. Once it has failed, each change must throw. */
  readonly fence?: Compare | undefined
  /** Called with each path before it is read. May throw. */
  readonly look?: (path: string) => void
  readonly permit?: TreePlanOptions['permit']
  /** Each applies its steps, or throws and has no effect. Called once for each attempt. */
  readonly changes: readonly ((plan: TreePlan) => readonly StepResult[])[]
}

export type Outcome = { readonly results: readonly StepResult[] } | { readonly refusal: unknown }

export interface Committed {
  /** Of the first changes of the run, and at least of one. The others have not happened. */
  readonly outcomes: readonly Outcome[]
  readonly revision: number
  /** The time that it was planned with. */
  readonly nowMs: number
}

interface Planned extends Omit<Committed, 'revision'> {
  /** Undefined: all were refused. */
  readonly plan: TreePlan | undefined
}

/** Commits a run of changes in one round of consensus: it plans on the own copy, and plans again if the compares show that the copy was behind. */
export class TreeWriter {
  readonly #world: World
  readonly #copy: TreeCopy

  constructor(world: World, copy: TreeCopy) {
    this.#world = world
    this.#copy = copy
  }

  /** Resolves when the own copy holds the changes. A refusal never rests on an outdated copy. Rejects with the store's refusal of the first change. */
  async commit(run: Run): Promise<Committed> {
    const untilMs = this.#world.clock.monotonicMs() + retryForMs
    let isWide = true
    let { length } = run.changes
    for (let isFresh = false; this.#world.clock.monotonicMs() < untilMs; ) {
      const { plan, outcomes, nowMs } = this.#plan(run, length)
      if (plan === undefined && isFresh) return { outcomes, nowMs, revision: this.#copy.revision }
      if (plan !== undefined) {
        const txn = transactionOf(plan, { commutes: true, drawsNumbers: isWide })
        // A shorter run relies on less, and shows which change the store refuses.
        length = Math.ceil(outcomes.length / 2)
        try {
          const reply = await this.#send(run, txn, isWide)
          if (reply.succeeded)
            return { outcomes: numbered(outcomes, txn, reply), nowMs, revision: reply.revision }
        } catch (error) {
          if (!isAlthingError(error) || error.outcome !== 'none' || error.retryable) throw error
          // A leader of the previous release refuses a wide transaction until it has seen every member.
          if (isWide && error.code === 'incompatible-peer') isWide = false
          else if (outcomes.length === 1) throw error
          continue
        }
      }
      await this.#copy.sync()
      isFresh = true
    }
    throw new AlthingError(
      'conflict',
      `could not change the znodes within ${retryForMs} ms because of concurrent writes`,
      {
        outcome: 'none',
        retryable: true,
      },
    )
  }

  /** Refusals at the head of the run need only a fresh copy, and are answered by themselves. Those behind a change need compares. */
  #plan({ look, permit, changes }: Run, length: number): Planned {
    const nowMs = Math.round(this.#world.clock.wallMs())
    const read = (path: string): PathRead => {
      look?.(path)
      return this.#copy.read(path)
    }
    const outcomes: Outcome[] = []
    let plan: TreePlan | undefined
    for (const change of changes.slice(0, length)) {
      try {
        if (plan !== undefined) outcomes.push({ results: plan.attempt(change) })
        else {
          const first = new TreePlan({ read, nowMs, permit })
          const results = change(first)
          if (outcomes.length > 0) break
          plan = first
          outcomes.push({ results })
        }
      } catch (refusal) {
        if (plan !== undefined && !isShownByCompares(refusal)) break
        outcomes.push({ refusal })
      }
    }
    return { plan, outcomes, nowMs }
  }

  async #send({ store, fence }: Run, txn: TreeTransaction, isWide: boolean): Promise<TxnReply> {
    const request = { compare: fence === undefined ? txn.compare : [...txn.compare, fence], then: txn.then }
    const reply = await (isWide ? store.wideTxn(request, txn.numberings) : store.txn(request))
    if (!reply.succeeded) return reply
    try {
      await (txn.then.length === 0 ? this.#copy.sync() : this.#copy.reach(reply.revision))
    } catch (cause) {
      throw new AlthingError(
        'unavailable',
        'the change was committed, but this node has not applied it yet',
        {
          outcome: 'unknown',
          cause,
        },
      )
    }
    return reply
  }
}

/** No compare can show that a node has some child, or that the caller lacks a right. */
function isShownByCompares(refusal: unknown): boolean {
  if (isAlthingError(refusal, 'conflict')) return refusal.details?.['reason'] !== 'not-empty'
  return refusal instanceof ZnodeRefusal || isAlthingError(refusal, 'not-found')
}

/** With the numbers that the store has drawn. */
function numbered(
  outcomes: readonly Outcome[],
  txn: TreeTransaction,
  { replies }: TxnReply,
): readonly Outcome[] {
  const shifts = new Map<string, number>()
  for (const { parent, put, from } of txn.numberings) {
    const reply = replies[put]
    if (reply?.op === 'put') shifts.set(parent, Math.max(0, countOf(reply.previous) - from))
  }
  if (shifts.size === 0) return outcomes
  const shifted = ({ path, node }: StepResult): StepResult => ({
    path: txn.numbered.has(path) ? renumbered(path, shifts.get(parentOf(path)) ?? 0) : path,
    node,
  })
  return outcomes.map((each) => ('results' in each ? { results: each.results.map(shifted) } : each))
}
