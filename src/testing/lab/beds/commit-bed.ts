/**
 * Two- and three-phase commit in the lab. Every decision comes from the production rules: `ballotStep`, `branchStep`
 * and `termination`. Messages, timers, retries and the lock are the lab's own. They take the same steps, in the same
 * order, as `transactions/commit` does with promises over a store.
 */
import { type BranchState, branchStep } from '../../../protocols/commit/branch-rules.ts'
import { type Ballot, ballotStep, type Decision, termination } from '../../../protocols/commit/decision.ts'
import { VirtualTime } from '../../world/virtual-time.ts'
import { type Bed, type Bench, type Call, noLeader, noQuorum, notConverged, writeText } from '../bed.ts'
import type { NodeView, Stall } from '../lab-run.ts'

type Request = 'prepare' | 'precommit' | Decision | 'state'

/** A party's answer, and its state after the request. */
interface Reply {
  readonly isDone: boolean
  readonly state: BranchState
}

/** All of this is on the nodes' disks, and survives their crashes. */
interface Transaction {
  readonly number: number
  readonly write: Call
  /** The coordinator's phase. */
  phase: 'prepare' | 'precommit' | Decision
  /** The parties that have not answered the coordinator in this phase. */
  waiting: readonly number[]
  readonly branches: Map<number, BranchState>
}

const coordinator = 1
const timeoutMs = 400
/** How long a participant of 3PC waits before it asks the others. */
const terminationTimeoutMs = 1_000

const isInDoubt = (state: BranchState): boolean => state === 'prepared' || state === 'precommitted'
const coordinatorStates = {
  prepare: 'prepared',
  precommit: 'precommitted',
  commit: 'committed',
  abort: 'aborted',
} as const
const replyKinds = { prepare: 'vote', precommit: 'ack', commit: 'ack', abort: 'ack', state: 'stateReply' }

/** Node 1 coordinates the others. A node in doubt locks the register: reads wait, and other transactions get a no. */
export class CommitBed implements Bed {
  readonly time = new VirtualTime()
  readonly #bench: Bench
  readonly #hasThreePhases: boolean
  readonly #parties: readonly number[]
  readonly #transactions: Transaction[] = []
  readonly #values = new Map<number, number | undefined>()
  /** How often each node has crashed. A crash ends its timers and open requests. */
  readonly #crashes = new Map<number, number>()
  #reads: Call[] = []

  constructor(bench: Bench, phases: 2 | 3) {
    this.#bench = bench
    this.#hasThreePhases = phases === 3
    this.#parties = bench.ids.filter((id) => id !== coordinator)
  }

  begin(): void {}

  kill(id: number): void {
    this.#crashes.set(id, (this.#crashes.get(id) ?? 0) + 1)
    this.#reads = this.#reads.filter(({ node }) => node !== id)
  }

  revive(id: number): void {
    for (const transaction of this.#transactions) {
      if (id !== coordinator) this.#terminateIfInDoubt(transaction, id)
      // Presumed abort: the votes were only in memory.
      else if (transaction.phase === 'prepare') this.#enter(transaction, 'abort')
      else this.#drive(transaction)
    }
  }

  call(call: Call): void {
    if (call.value === undefined) this.#reads.push(call)
    else if (call.node === coordinator) this.#vote(call)
    else call.end('failed')
  }

  view(id: number): NodeView {
    const known = this.#transactions.filter((each) => stateOf(each, id) !== 'none')
    const latest = known.findLast((each) => isInDoubt(stateOf(each, id))) ?? known.at(-1)
    const log = known
      .filter((each) => stateOf(each, id) !== 'aborted')
      .map((each) => ({
        text: writeText(each.write.value ?? 0),
        term: each.number,
        isCommitted: stateOf(each, id) === 'committed',
      }))
    const common = { transaction: latest?.number ?? 0, x: this.#values.get(id) ?? '' }
    if (id === coordinator)
      return { role: 'coordinator', rank: 'leads', fields: { phase: latest?.phase ?? '', ...common }, log }
    const state = latest === undefined ? 'none' : stateOf(latest, id)
    return {
      role: 'participant',
      rank: isInDoubt(state) ? 'unsettled' : 'follows',
      fields: { state, ...common },
      log,
    }
  }

  settle(): Iterable<number> {
    for (const read of this.#reads)
      if (!this.#isLocked(read.node)) read.end('ok', this.#values.get(read.node) ?? null)
    this.#reads = this.#reads.filter(({ node }) => this.#isLocked(node))
    return this.#bench.ids
  }

  stall(): Stall | undefined {
    const { network, ids } = this.#bench
    const isAlone = (id: number): boolean => !network.reachableFrom(id).includes(coordinator)
    const waiting = network.running.filter((id) => this.#isLocked(id) && isAlone(id))
    if (waiting.length > 0 && !this.#hasThreePhases)
      return { kind: 'stalled', code: 'blocked', parameters: { nodes: waiting.join(', ') } }
    return notConverged(waiting) ?? (network.down.has(coordinator) ? noLeader : noQuorum(network, ids.length))
  }

  #vote(write: Call): void {
    const number = this.#transactions.length + 1
    const transaction: Transaction = { number, write, phase: 'prepare', waiting: [], branches: new Map() }
    this.#transactions.push(transaction)
    this.#gather(transaction, coordinator, this.#parties, 'prepare', (votes) => {
      let ballot: Ballot = { missing: this.#parties.map(String) }
      for (const party of this.#parties)
        ballot = ballotStep(
          ballot,
          votes.get(party)?.isDone ? { prepared: String(party) } : { propose: 'abort' },
        )
      if (ballotStep(ballot, { propose: 'commit' }).decision !== 'commit') this.#enter(transaction, 'abort')
      else this.#enter(transaction, this.#hasThreePhases ? 'precommit' : 'commit')
    })
  }

  #enter(transaction: Transaction, phase: 'precommit' | Decision): void {
    // Once a precommit has left, parties may commit by themselves.
    if (phase === 'abort') transaction.write.end(transaction.phase === 'prepare' ? 'failed' : 'unknown')
    transaction.phase = phase
    transaction.waiting = this.#parties
    this.#changed(transaction, coordinator)
    if (phase === 'commit') transaction.write.end('ok')
    this.#drive(transaction)
  }

  /** The coordinator repeats the request of its phase until all have answered. */
  #drive(transaction: Transaction): void {
    const { phase, waiting } = transaction
    if (waiting.length === 0) return
    this.#gather(transaction, coordinator, waiting, phase, (replies) => {
      transaction.waiting = waiting.filter((party) => !replies.has(party))
      const isRefused = [...replies.values()].some(({ isDone }) => !isDone)
      if (phase !== 'precommit' || (!isRefused && transaction.waiting.length > 0)) this.#drive(transaction)
      else this.#enter(transaction, isRefused ? 'abort' : 'commit')
    })
  }

  /** Skeen's termination: a party in doubt decides with those that answer. */
  #terminateIfInDoubt(transaction: Transaction, party: number): void {
    if (!this.#hasThreePhases) return
    const others = this.#parties.filter((id) => id !== party)
    const tell = (alive: readonly number[], request: Request, then = (): void => {}): void => {
      this.#serve(transaction, party, request)
      this.#gather(transaction, party, alive, request, then)
    }
    const decide = (replies: ReadonlyMap<number, Reply>): void => {
      const alive = [...replies.keys()]
      const states = [stateOf(transaction, party), ...[...replies.values()].map(({ state }) => state)]
      if (termination(states) === 'abort') tell(alive, 'abort')
      else tell(alive, 'precommit', () => tell(alive, 'commit'))
    }
    const ask = (): void => {
      if (isInDoubt(stateOf(transaction, party))) this.#gather(transaction, party, others, 'state', decide)
    }
    this.time.after(terminationTimeoutMs, this.#unlessCrashed(party, ask))
  }

  /** Sends the request to each of `asked`, and continues once all have answered or the time is up. */
  #gather(
    transaction: Transaction,
    from: number,
    recipients: readonly number[],
    request: Request,
    then: (replies: ReadonlyMap<number, Reply>) => void,
  ): void {
    const { network } = this.#bench
    const replies = new Map<number, Reply>()
    let isOver = false
    const finish = this.#unlessCrashed(from, () => {
      if (isOver) return
      isOver = true
      then(new Map(replies))
    })
    const details = { transaction: transaction.number }
    for (const to of recipients) {
      network.send(from, to, { kind: request, details, isHeartbeat: false }, () => {
        const reply = this.#serve(transaction, to, request)
        const answer = { ...details, yes: reply.isDone, state: reply.state }
        network.send(to, from, { kind: replyKinds[request], details: answer, isHeartbeat: false }, () => {
          if (replies.set(to, reply).size === recipients.length) finish()
        })
      })
    }
    this.time.after(recipients.length === 0 ? 0 : timeoutMs, finish)
  }

  #serve(transaction: Transaction, party: number, request: Request): Reply {
    const before = stateOf(transaction, party)
    if (request === 'state') return { isDone: true, state: before }
    const [state, work] = branchStep(before, request) ?? []
    if (state === undefined || (work === 'prepare' && this.#isLocked(party)))
      return { isDone: false, state: before }
    transaction.branches.set(party, state)
    if (state !== before) this.#changed(transaction, party)
    if (work === 'prepare') this.#terminateIfInDoubt(transaction, party)
    return { isDone: true, state }
  }

  #changed(transaction: Transaction, id: number): void {
    if (stateOf(transaction, id) === 'committed') this.#values.set(id, transaction.write.value)
    const nodesIn = (state: BranchState): string =>
      this.#bench.ids.filter((each) => stateOf(transaction, each) === state).join(', ')
    const parameters = { committed: nodesIn('committed'), aborted: nodesIn('aborted') }
    if (parameters.committed !== '' && parameters.aborted !== '')
      this.#bench.violated({ kind: 'violation', code: 'split-decision', parameters })
  }

  #isLocked(id: number): boolean {
    return this.#transactions.some((each) => isInDoubt(stateOf(each, id)))
  }

  #unlessCrashed(id: number, action: () => void): () => void {
    const crashes = this.#crashes.get(id)
    return () => {
      if (this.#crashes.get(id) === crashes) action()
    }
  }
}

function stateOf({ phase, branches }: Transaction, id: number): BranchState {
  return id === coordinator ? coordinatorStates[phase] : (branches.get(id) ?? 'none')
}
