// Generates a workflow, and deploys a change to it at a chosen point of a run. Others note what the run has told them,
// and every later effect must agree with that.
import assert from 'node:assert/strict'
import type { Workflow } from '../../src/blocks/workflows/api/workflow.ts'
import type { WorkflowContext } from '../../src/blocks/workflows/engine/workflow-context.ts'
import { reject } from '../../src/core/retries/retry-errors.ts'
import type { WorkflowTest } from '../../src/programs/testing/workflows/test-workflow.ts'
import { SeededRandom } from '../../src/testing/world/seeded-random.ts'

const tellings = ['state', 'args', 'child', 'reply', 'handler'] as const
/** `constants` and `rule` change what the run would have sent. The others must park nothing. */
export const changes = ['nothing', 'additions', 'validator', 'version', 'constants', 'rule'] as const
const endings = ['return', 'cancel', 'timeout', 'continue'] as const

export interface Program {
  /** In each round the run tells somebody a price, may wait, and then charges that price. */
  readonly rounds: readonly { readonly telling: (typeof tellings)[number]; readonly waits: boolean }[]
  readonly ending: (typeof endings)[number]
}

export interface Outcome {
  /** The number of points at which a deploy can come. */
  readonly points: number
  readonly wasParked: boolean
}

export function programOf(seed: number): Program {
  const random = new SeededRandom(seed)
  const pick = <T>(list: readonly T[]): T => list[Math.floor(random.float() * list.length)] as T
  const rounds = Array.from({ length: pick([1, 2, 3]) }, () => ({
    telling: pick(tellings),
    waits: pick([true, true, false]),
  }))
  return { rounds, ending: pick(endings) }
}

const id = '1'
const asked = 150

/** One run, with one deploy. */
export class DeployTrial {
  readonly #test: WorkflowTest
  readonly #program: Program
  readonly #change: (typeof changes)[number]
  readonly #deployAt: number
  readonly #invoices: Workflow<{ round: number; cents: number }>
  readonly #runs: Workflow
  /** By round: every price that others have seen, and every amount that was charged or refunded. */
  readonly #amounts: Set<number>[]
  readonly #versions = new Set<number>()
  #points = 0
  #isCleanedUp = false
  #wasParked = false

  constructor(test: WorkflowTest, program: Program, change: (typeof changes)[number], deployAt: number) {
    this.#test = test
    this.#program = program
    this.#change = change
    this.#deployAt = deployAt
    this.#amounts = program.rounds.map(() => new Set())
    this.#invoices = test.althing.workflows.open(
      'invoice',
      async (_, { round, cents }: { round: number; cents: number }) => this.#saw(round, cents),
    )
    this.#runs = this.#deploy(false)
  }

  async run(): Promise<Outcome> {
    const { rounds, ending } = this.#program
    await this.#runs.start(false, { id, timeout: '30d' })
    for (const [round, { telling, waits }] of rounds.entries()) {
      await this.#settle()
      if (telling === 'reply' || telling === 'handler') await this.#ask(round)
      await this.#settle()
      if (waits) await this.#runs.signal(id, `go ${round}`)
    }
    await this.#settle()
    if (ending === 'cancel') await this.#runs.cancel(id)
    else if (ending === 'timeout') await this.#test.sleep('30d').catch(() => {})
    else await this.#runs.signal(id, 'end')
    await this.#settle()

    const expected = { return: 'completed', continue: 'completed', cancel: 'cancelled', timeout: 'timed-out' }
    assert.equal((await this.#runs.status(id)).runState, expected[ending])
    assert.ok(this.#isCleanedUp, 'the cleanup has run')
    assert.equal(this.#versions.size, 1, 'all steps have run on one version')
    for (const [round, amounts] of this.#amounts.entries())
      assert.equal(amounts.size, 1, `round ${round} has told and charged ${[...amounts].join(', ')}`)
    return { points: this.#points, wasParked: this.#wasParked }
  }

  /** Lets the run get as far as it can. If it parks for a changed fact, the deploy is rolled back. */
  async #settle(): Promise<void> {
    this.#reachPoint()
    await this.#test.sleep('2m')
    const { parked, runState } = await this.#runs.status(id)
    const prices = (await this.#runs.state<{ prices: Record<number, number> }>(id))?.prices ?? {}
    for (const [round, cents] of Object.entries(prices)) this.#saw(Number(round), cents)
    if (runState !== 'parked') return
    assert.ok(
      this.#change === 'constants' || this.#change === 'rule',
      `parked although nothing has changed: ${parked}`,
    )
    assert.match(parked ?? '', /^the replay changes .* from .* to /)
    this.#wasParked = true
    this.#deploy(false)
    await this.#test.sleep('2m')
  }

  /** The sender is told the price, or is refused, which leaves the price at 0. */
  async #ask(round: number): Promise<void> {
    const reply = this.#runs.update<number>(id, `ask ${round}`, asked, { timeout: '1d' }).then(
      (cents) => cents,
      (error) => (error.code === 'failed' ? 0 : Promise.reject(error)),
    )
    reply.catch(() => {})
    await this.#settle()
    this.#saw(round, await reply)
    await this.#runs.signal(id, `asked ${round}`)
  }

  #saw(round: number, cents: number): void {
    this.#amounts[round]?.add(cents)
  }

  #reachPoint(): void {
    if (++this.#points === this.#deployAt) this.#deploy(true)
  }

  #deploy(isNew: boolean): Workflow {
    const change = isNew ? this.#change : 'nothing'
    const versions = change === 'version' ? { version: 2, earlier: { 1: this.#code('nothing') } } : {}
    return this.#test.althing.workflows.open('order', this.#code(change), {
      ...versions,
      replace: true,
    }) as Workflow
  }

  #code(change: (typeof changes)[number]) {
    const { rounds, ending } = this.#program
    const price = change === 'constants' || change === 'version' ? 300 : 200
    const limit = change === 'rule' ? asked - 1 : asked
    const more = change === 'additions' ? { currency: 'EUR' } : {}
    const act = (workflow: WorkflowContext, round: number, cents: number): void => {
      this.#reachPoint()
      this.#saw(round, cents)
      this.#versions.add(workflow.version)
    }
    return async (workflow: WorkflowContext, isLast: boolean): Promise<void> => {
      if (isLast) return
      this.#reachPoint()
      workflow.defer('clean up', () => (this.#isCleanedUp = true))
      if (change === 'additions') workflow.onSignal('note', () => {})
      const prices: Record<number, number> = {}
      for (const [round, { telling, waits }] of rounds.entries()) {
        let cents = telling === 'reply' || telling === 'handler' ? 0 : price
        if (telling === 'state')
          workflow.setState({ prices: Object.assign(prices, { [round]: cents }), ...more })
        if (telling === 'args')
          await workflow.step('quote', () => act(workflow, round, cents), { args: { cents, ...more } })
        if (telling === 'child') await workflow.child('invoice', this.#invoices, { round, cents, ...more })
        if (telling === 'reply') {
          const update = await workflow.waitForUpdate<number>(`ask ${round}`)
          await (update.value > limit ? update.reject(new Error('too much')) : update.reply((cents = price)))
        }
        if (telling === 'handler') {
          const grant = async (value: number): Promise<number> => {
            await workflow.step('check', () => this.#reachPoint())
            if (value > limit) throw reject('too much')
            return (cents = price)
          }
          workflow.onUpdate(`ask ${round}`, grant, { validate: () => change !== 'validator' })
        }
        if (telling === 'reply' || telling === 'handler') await workflow.waitFor(`asked ${round}`)
        if (waits) await workflow.waitFor(`go ${round}`)
        await workflow.step('charge', () => act(workflow, round, cents), {
          compensate: () => act(workflow, round, cents),
        })
      }
      await workflow.waitFor('end')
      if (ending === 'continue') await workflow.continueAsNew(true)
    }
  }
}
