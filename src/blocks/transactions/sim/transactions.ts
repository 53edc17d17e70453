import { prefixRange } from '../../../core/base/bytes.ts'
import { untilFired } from '../../../core/contracts/waiting.ts'
import { commitProtocols } from '../commit/coordinator.ts'
import { ledgerParticipant } from '../commit/ledger-participant.ts'
import type { Participant } from '../commit/participant.ts'
import { StoreLedger, undecidedPrefix } from '../commit/store-ledger.ts'
import { runningPrefix } from '../idempotency.ts'
import type { CompensationContext, StepContext } from '../../workflows/engine/workflow-context.ts'
import type { Workflow } from '../../workflows/api/workflow.ts'
import { keys } from '../../workflows/adapters/keys/run-keys.ts'
import { valueIn } from '../../workflows/model/values.ts'
import { TransactionService } from '../transaction-service.ts'
import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'
import { accountsIn, accountsPrefix, type Booking, storeBank, wrongAccounts } from './bank.ts'
import { defineSlowStep, hurried, isCrash } from './slow-step.ts'
import { creditsPrefix, defineTally } from './tally.ts'
import { FarStore } from '../../../testing/recipe-simulation/far-store.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'
import type { FlatRun } from '../../workflows/model/flat-run.ts'

const banks = ['home', 'east', 'west'] as const

type Bank = (typeof banks)[number]
type Transfer = Readonly<Record<Bank, Booking>>

const invariant = 'all-or-nothing'

/**
 * The simulation's workload for workflows and commit protocols. Each simulated user moves money between banks on
 * three stores: by each protocol, by a workflow, and by a choreography. Every transfer must be all or nothing.
 */
export class TransactionWorkload extends Workload {
  readonly leavesNothingUnder = [
    keys.open,
    keys.locks,
    keys.signals,
    keys.cancels,
    keys.mail,
    keys.mailboxes,
    undecidedPrefix,
    runningPrefix,
  ]
  /** The next worker must also reclaim the dead worker's job. */
  override readonly takeOverMs = this.stage.configuration.ttlMs + 2_500
  override readonly hasWorkers = true
  /** A process that dies leaves its report of the slow step in the store for this long. */
  override readonly unrenewedMs = 45_000
  readonly counts: Record<string, number> = {}
  readonly #otherStores = { east: new FarStore(this.stage), west: new FarStore(this.stage) }
  /** The path of each acknowledged start, and whether a cancellation of it was acknowledged too. */
  readonly #started = new Map<string, boolean>()
  readonly #answers = new Map<string, number>()
  /** The keys of the acknowledged signals. */
  readonly #sent = new Set<string>()

  /** Starts a step that never ends. The simulation kills this process, and another must take the step over. */
  async take(user: User): Promise<void> {
    await user.insisted(() => serviceOf(user).open('succession').start(null, { id: 'one' }))
    await new Promise<void>((resolve) => {
      serviceOf(user).open('succession', (workflow) =>
        workflow.step('hold', ({ signal }) => {
          resolve()
          return untilFired(signal)
        }),
      )
    })
  }

  override async takeOver(user: User): Promise<void> {
    await serviceOf(user)
      .open('succession', (workflow) => workflow.step('hold', () => {}))
      .result('one')
  }

  async use(user: User): Promise<void> {
    const service = serviceOf(user, hurried(user.world))
    const flows = this.#flows(user, service)
    const tally = defineTally(service)
    const newsletter = defineSlowStep(service, user, this.stage)
    await user.tried(() => newsletter.start(null, { id: 'one' }))
    const round = async (): Promise<void> => {
      await user.tried(() => this.#signal(user, tally))
      await user.tried(() => this.#transfer(user, user.random.pick(flows)))
      await user.tried(() => this.#askOnce(user, service))
    }
    await user.repeat(round, 300)
    // If a transaction never ends, neither does this loop, and the simulation fails.
    for (;;) {
      const { counts, runs } = await user.insisted(() => service.unfinished())
      if (counts.length === 0) break
      for (const { name, id, parked } of runs)
        if (isCrash(parked)) await user.tried(() => service.open(name).retry(id))
      await user.pause(200)
    }
    await service.close()
  }

  override judge(): InvariantViolation | undefined {
    const ended = this.storedUnder<FlatRun>(keys.ended)
    for (const path of ended.keys())
      if (/^(succession|tally|credit|newsletter)\//.test(path)) ended.delete(path)
    for (const { kind, state } of ended.values())
      this.counts[`${kind}-${state}`] = (this.counts[`${kind}-${state}`] ?? 0) + 1
    const committed = [...ended.values()]
      .filter(({ state }) => state === 'completed')
      .map(({ input }) => valueIn(input) as Transfer)
    const stores = { home: this.stage.log, ...this.#otherStores }
    const wrongAccountOf = (bank: Bank): string | undefined => {
      const accounts = accountsIn(stores[bank].model.range(prefixRange(accountsPrefix)).kvs)
      const bookings = committed.map((transfer) => transfer[bank])
      return wrongAccounts(accounts, bookings)[0]
    }
    return (
      this.#wrongCredit() ??
      firstViolation(invariant, banks, wrongAccountOf) ??
      firstViolation(invariant, this.#started, ([path, isCancelled]) => {
        const state = ended.get(path)?.state
        if (state === undefined) return `${path} was started, and never ended`
        return isCancelled && state === 'completed' ? `${path} was cancelled, and completed` : undefined
      })
    )
  }

  /** Checks that each acknowledged signal was received, and that none was received twice. */
  #wrongCredit(): InvariantViolation | undefined {
    const credits = this.storedUnder<number>(creditsPrefix)
    this.counts['signals'] = credits.size
    return firstViolation('signals-count-once', new Set([...this.#sent, ...credits.keys()]), (key) =>
      credits.get(key) === 1 ? undefined : `signal ${key} was credited ${credits.get(key) ?? 0} times`,
    )
  }

  async #signal(user: User, tally: Workflow): Promise<void> {
    const id = user.random.pick(['a', 'b'])
    const key = String(user.random.integer(1, 2 ** 40))
    const send = () => tally.signalWithStart(id, 'credit', key, { key })
    await send()
    this.#sent.add(key)
    if (user.random.chance(0.2)) await send()
  }

  /** Defines each way to make a transfer: a workflow with an approval, a choreography, and every commit protocol. */
  #flows(user: User, service: TransactionService): Workflow<Transfer>[] {
    const far = (store: FarStore) =>
      ledgerParticipant(new StoreLedger(store.clientOf(user), user.world), storeBank)
    const parties = {
      home: service.storeParticipant(storeBank),
      // These two are prepared in order, and `home` in parallel with them.
      east: { ...far(this.#otherStores.east), lockOrder: 'second' },
      west: { ...far(this.#otherStores.west), lockOrder: 'first' },
    }
    const steps = Object.fromEntries(banks.map((bank) => [bank, this.#stepAt(user, bank, parties[bank])]))
    const approved = service.open('approved', async (workflow, transfer: Transfer) => {
      await workflow.lock(transfer.home.account, { waitTimeout: '1s' })
      const book = (bank: Bank) => {
        const { run, compensate, timeout } = this.#stepAt(user, bank, parties[bank])
        return workflow.step(bank, (context) => run(transfer, context), {
          timeout,
          compensate: (_, context) => compensate(transfer, context),
        })
      }
      await Promise.all([book('west'), workflow.sleep('pause', 100).then(() => book('home'))])
      await workflow.waitFor('approval', { timeout: '2s' })
      await workflow.pointOfNoReturn()
      await book('east')
    })
    const commits = commitProtocols.map((protocol) =>
      service.coordinator(protocol, parties, { protocol, timeout: '1s' }),
    )
    return [approved, service.choreography('relay', banks, steps), ...commits]
  }

  /** A compensation counts as an attempt of its step, so it must not begin before the step's signal has fired. */
  #stepAt(user: User, bank: Bank, party: Participant<Booking>) {
    return {
      timeout: '1s',
      run: (transfer: Transfer, { key: id, token: attempt, signal }: StepContext) =>
        this.attempt(user, `step ${id}`, signal, async () => {
          await party.prepare({ id, attempt }, transfer[bank])
          await party.commit({ id, attempt })
        }),
      compensate: (_: Transfer, { key, stepKey: id, token: attempt, signal }: CompensationContext) =>
        this.attempt(user, `step ${id}`, signal, async () => {
          // Like a payment service, the bank ignores a request whose idempotency key it has seen before.
          if (key !== id) await party.compensate?.({ id, attempt })
        }),
    }
  }

  async #transfer(user: User, flow: Workflow<Transfer>): Promise<void> {
    const { random } = user
    const amount = random.integer(1, 1_000_000)
    const booking = (share: number): Booking => ({
      account: random.pick(['a', 'b', 'c']),
      amount: share * amount,
    })
    const { id } = await flow.start({
      home: booking(-2),
      east: booking(1),
      west: { ...booking(1), isRefused: random.chance(0.15) },
    })
    const path = `${flow.name}/${id}`
    this.#started.set(path, false)
    this.rounds++
    await user.pause(random.exponential(60))
    if (flow.name === 'approved') await flow.signal(id, 'approval')
    if (random.chance(0.2)) this.#started.set(path, await flow.cancel(id))
  }

  /** Checks that all callers with one idempotency key get the same answer. */
  async #askOnce(user: User, service: TransactionService): Promise<void> {
    const key = String(Math.floor(user.nowMs() / 2_000))
    const answer = await service.once('draw', { key, waitTimeout: '1s' }, () =>
      user.pause(200).then(() => user.random.float()),
    )
    if (answer !== (this.#answers.get(key) ?? answer))
      user.violated(invariant, `idempotency key ${key} got two answers`)
    this.#answers.set(key, answer)
  }
}

function serviceOf(user: User, world = user.world): TransactionService {
  return new TransactionService({ ...user.parts, world, ttl: user.ttlMs })
}
