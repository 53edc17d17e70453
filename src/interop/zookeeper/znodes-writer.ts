// Commits a run of znode changes in one round of consensus. It plans them on the node's own replica: a `TreePlan`
// applies them in memory, and gives a transaction with conditions on what it has read. If those fail, the replica was
// behind, so it syncs and plans again. A refusal is a change that throws, such as a create of an existing znode.
import { AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type { Compare, TxnReply } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { countOf, renumbered } from '../../core/model/wide-txn.ts'
import type { PathRead } from '../../blocks/tree/tree-node.ts'
import { parentOf } from '../../blocks/tree/tree-path.ts'
import { type StepResult, TreePlan, type TreePlanOptions } from '../../blocks/tree/tree-plan.ts'
import { transactionOf, type TreeTransaction } from '../../blocks/tree/tree-transaction.ts'
import type { EndpointStore } from '../endpoints/endpoint-host.ts'
import type { TreeReplica } from './znodes-copy.ts'
import { ZnodeRefusal } from './znodes-types.ts'

/** For this long, a change is planned again when other writers were faster. */
const retryForMs = 30_000

/** Changes that should commit together, in order. */
export interface Run {
  readonly store: EndpointStore
  /** A further condition. Once it has failed, each change must throw. */
  readonly fence?: Compare | undefined
  /** Called with each path before it is read. May throw. */
  readonly beforeRead?: (path: string) => void
  readonly permit?: TreePlanOptions['permit']
  /** Each function applies its steps, or throws and has no effect. It is called once for each attempt. */
  readonly changes: readonly ((plan: TreePlan) => readonly StepResult[])[]
}

export type Outcome = { readonly results: readonly StepResult[] } | { readonly refusal: unknown }

export interface Committed {
  /** The outcomes of the run's first changes, at least one. The other changes have not happened. */
  readonly outcomes: readonly Outcome[]
  readonly revision: number
  /** The time with which the changes were planned. */
  readonly nowMs: number
}

interface Planned extends Omit<Committed, 'revision'> {
  /** `undefined` if all changes were refused. */
  readonly plan: TreePlan | undefined
}

export class TreeWriter {
  readonly #world: World
  readonly #replica: TreeReplica

  constructor(world: World, replica: TreeReplica) {
    this.#world = world
    this.#replica = replica
  }

  // Resolves when the node's replica has the changes. A refusal never rests on an outdated replica. Rejects if the
  // store refuses the first change.
  async commit(run: Run): Promise<Committed> {
    const untilMs = this.#world.clock.monotonicMs() + retryForMs
    // A wide transaction may exceed the usual size limits, and lets the store number the sequential znodes.
    let isWide = true
    let { length } = run.changes
    for (let isFresh = false; this.#world.clock.monotonicMs() < untilMs;) {
      const { plan, outcomes, nowMs } = this.#plan(run, length)
      if (plan === undefined && isFresh) return { outcomes, nowMs, revision: this.#replica.revision }
      if (plan !== undefined) {
        const txn = transactionOf(plan, { commutes: true, drawsNumbers: isWide })
        // A retry takes half the run, which has fewer conditions, and narrows down a change that the store refuses.
        length = Math.ceil(outcomes.length / 2)
        try {
          const reply = await this.#send(run, txn, isWide)
          if (reply.succeeded)
            return { outcomes: numbered(outcomes, txn, reply), nowMs, revision: reply.revision }
        } catch (error) {
          if (!isAlthingError(error) || error.outcome !== 'none' || error.retryable) throw error
          // An older leader refuses a wide transaction until it has seen every member.
          if (isWide && error.code === 'incompatible-peer') isWide = false
          else if (outcomes.length === 1) throw error
          continue
        }
      }
      await this.#replica.sync()
      isFresh = true
    }
    const message = `could not change the znodes within ${retryForMs} ms because of concurrent writes`
    throw new AlthingError('conflict', message, { outcome: 'none', retryable: true })
  }

  // Plans the first `length` changes. Leading refusals are returned alone, since they need only a fresh replica. A
  // refusal after a planned change is included only if the transaction's conditions can confirm it.
  #plan({ beforeRead, permit, changes }: Run, length: number): Planned {
    const nowMs = Math.round(this.#world.clock.wallMs())
    const read = (path: string): PathRead => {
      beforeRead?.(path)
      return this.#replica.read(path)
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
      await (txn.then.length === 0 ? this.#replica.sync() : this.#replica.reach(reply.revision))
    } catch (cause) {
      const message = 'the change was committed, but this node has not applied it yet'
      throw new AlthingError('unavailable', message, { outcome: 'unknown', cause })
    }
    return reply
  }
}

/** Whether conditions can confirm this refusal. None can show that a znode has some child, or a missing permission. */
function isShownByCompares(refusal: unknown): boolean {
  if (isAlthingError(refusal, 'conflict')) return refusal.details?.['reason'] !== 'not-empty'
  return refusal instanceof ZnodeRefusal || isAlthingError(refusal, 'not-found')
}

/** Renames sequential znodes by the numbers that the store has assigned. */
function numbered(outcomes: readonly Outcome[], txn: TreeTransaction, { replies }: TxnReply) {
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
