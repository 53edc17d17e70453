// Runs whose replay depends on how the engine behaved when they began. Where releases differ, the recorded release
// also finishes a twin of the run, and the unfinished one must end with the twin's result.
import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import type { Workflow, WorkflowContext } from 'althing/workflows'
import { z } from 'zod'
import { eventually } from '../../processes/support/eventually.ts'
import { century, neverAgain, type Scenario } from './scenario.ts'

const kept = { keepFor: century } as const
/** The step is tried again only after a `retry`. */
const muchLater = { backoff: { first: '300d', max: '300d' } } as const

type Runs = Pick<Workflow, 'status' | 'signal' | 'result'>

function untilStep(runs: Runs, id: string, step: string, state = 'waiting'): Promise<unknown> {
  return eventually(`the step ${step} of ${id} is ${state}`, async () => {
    const status = await runs.status(id).catch(() => undefined)
    return status?.steps.some((each) => each.name === step && each.state === state)
  })
}

async function finish(runs: Runs, id: string): Promise<unknown> {
  await runs.signal(id, 'go')
  return await runs.result(id)
}

/** `body` waits for the signal `go`. `advance` leads a new run up to that wait. */
function twins(
  name: string,
  body: (workflow: WorkflowContext, input: Date) => Promise<unknown>,
  advance?: (runs: Runs, id: string) => Promise<void>,
): Scenario<unknown> {
  return {
    async begin({ workflows }) {
      const runs = workflows.open(name, body, kept)
      for (const id of ['twin', 'unfinished']) {
        await runs.start(new Date(1), { id })
        await advance?.(runs, id)
        await untilStep(runs, id, 'go')
      }
      return await finish(runs, 'twin')
    },
    async resume({ workflows }, expected) {
      assert.deepEqual(await finish(workflows.open(name, body, kept), 'unfinished'), expected)
    },
  }
}

/** Up to 0.4, a `Date` came back as text. The run branches on that before and after the upgrade. */
export const stepDates = twins('step dates', async (workflow, input) => {
  const typeOf = async (step: string) => {
    const type = typeof (await workflow.step(step, () => new Date(2)))
    return await workflow.step(`${step} is a ${type}`, () => type)
  }
  const before = await typeOf('created')
  await workflow.waitFor('go')
  return [typeof input, before, await typeOf('shipped')]
})

export const ownTimer = twins('own timer', async (workflow) => {
  const first = await workflow.step('first', () => 1)
  await new Promise((resolve) => setTimeout(resolve, 20))
  const second = await workflow.step('second', () => 2)
  await workflow.waitFor('go')
  return [first, second]
})

/** The function awaits its helper late, and never awaits the step that follows the helper. */
export const unawaitedHelper = twins('unawaited helper', async (workflow) => {
  const helper = (async () => {
    const note = await workflow.step('note', () => 'noted')
    await workflow.waitFor('go')
    return note
  })()
  void helper.then(() => workflow.step('audit', () => {}))
  const own = await workflow.step('own', () => 'own')
  return [own, await helper, await workflow.step('last', () => 'last')]
})

const nesting = (workflow: WorkflowContext) =>
  workflow.step('outer', async () => `${await workflow.step('inner', () => 'inner')} in outer`)

export const nestedStep: Scenario<unknown> = {
  ...twins('nested step', async (workflow) => {
    await workflow.step('first', () => {})
    await workflow.waitFor('go')
    return await nesting(workflow)
  }),
  until: '0.5',
}

/** Helpers call steps of one name, so only the order of their turns tells which result belongs to which. */
export const asyncHelpers = twins(
  'async helpers',
  async (workflow) => {
    const helper = async (name: string, hops: number): Promise<string> => {
      for (let i = 0; i < hops; i++) await Promise.resolve()
      const first = await workflow.step('work', () => `${name}1`)
      await workflow.waitFor(name)
      const second = await workflow.step('work', () => `${name}2`)
      if (name === 'failing') throw new Error(`${first} ${second}`)
      return `${first} ${second}`
    }
    const failing = helper('failing', 5).catch(({ message }: Error) => `caught ${message}`)
    return await Promise.all([helper('go', 20), helper('early', 0), failing])
  },
  async (runs, id) => {
    await untilStep(runs, id, 'go')
    await runs.signal(id, 'failing')
    await untilStep(runs, id, 'work#4', 'done')
    await runs.signal(id, 'early')
    await untilStep(runs, id, 'work#5', 'done')
  },
)

type Wait = (workflow: WorkflowContext) => Promise<unknown>
const directWait: Wait = (workflow) => workflow.waitFor('answer')
const helperWait: Wait = async (workflow) => [await workflow.waitFor('answer')]

/** Its first wait for an answer loses a race. In older releases, that wait still took the next signal. */
const reminding = (wait: Wait) => async (workflow: WorkflowContext) => {
  await Promise.race([wait(workflow), workflow.sleep('reminder', 10)])
  const answer = await workflow.waitFor<number>('answer')
  await workflow.step(`got ${answer}`, () => {})
  await workflow.waitFor('go')
  return answer
}

async function answerTwice(runs: Runs, id: string): Promise<void> {
  await untilStep(runs, id, 'answer#2')
  for (const answer of [1, 2]) await runs.signal(id, 'answer', answer, { key: String(answer) })
}

export const raceLoser = twins('race loser', reminding(directWait), answerTwice)
export const abandonedWait = twins('abandoned wait', reminding(helperWait), answerTwice)

const losersOf = ({ workflows }: Althing) =>
  [directWait, helperWait].map((wait, i) => workflows.open(`open loser ${i}`, reminding(wait), kept))

/** The losers are still open, and no answer has come. Under every release's rules, the second wait gets one of two. */
export const openLosers: Scenario = {
  async begin(althing) {
    for (const runs of losersOf(althing)) {
      await runs.start(null, { id: '1' })
      await untilStep(runs, '1', 'answer#2')
    }
  },
  async resume(althing) {
    for (const runs of losersOf(althing)) {
      await answerTwice(runs, '1')
      assert.match(String(await finish(runs, '1')), /^[12]$/)
    }
  },
}

async function billing(workflow: WorkflowContext, { cents }: { readonly cents: unknown }) {
  await workflow.step('draft', () => {})
  await workflow.waitFor('go')
  return cents
}

/** Up to 0.6, a stored input was not checked again, so a schema may have become stricter since the start. */
export const refusedInput: Scenario = {
  until: '0.6',
  async begin({ workflows }) {
    const schema = z.object({ cents: z.string() })
    const runs = workflows.open('refused input', billing, { ...kept, schema })
    await runs.start({ cents: '500' }, { id: 'waiting' })
    await untilStep(runs, 'waiting', 'go')
    await runs.close()
  },
  async resume({ workflows }) {
    const schema = z.object({ cents: z.number() })
    assert.equal(
      await finish(workflows.open('refused input', billing, { ...kept, schema }), 'waiting'),
      '500',
    )
  },
}

const chargeAs = ({ workflows }: Althing, step: string) =>
  workflows.open(
    'renamed step',
    async (workflow) => {
      const charged = await workflow.step(step, () => step)
      await workflow.waitFor('go')
      return charged
    },
    kept,
  )

/** Release 0.1 did not compare the code with the history. */
export const renamedStep: Scenario = {
  until: '0.1',
  async begin(althing) {
    const runs = chargeAs(althing, 'charge')
    await runs.start(null, { id: '1' })
    await untilStep(runs, '1', 'go')
  },
  async resume(althing) {
    assert.equal(await finish(chargeAs(althing, 'bill'), '1'), 'bill')
  },
}

/** `undo` gets the key of each compensation, and whether it is the step's key, as in release 0.1. */
const bookingOf = ({ workflows }: Althing, undo: (id: string, key: string, isStepKey: boolean) => void) =>
  workflows.open(
    'compensation keys',
    async (workflow) => {
      await workflow.step('book', ({ key }) => key, {
        compensate: (stepKey, { key }) => undo(workflow.id, key, key === stepKey),
      })
      await workflow.waitFor('go')
      await workflow.step('pay', () => Promise.reject(new Error('declined')), { attempts: 1 })
    },
    { ...kept, parkAfter: 1 },
  )

/** One run has tried its compensation already, and must repeat it with the same key. The other has yet to fail. */
export const compensationKeys: Scenario<readonly [key: string, isStepKey: boolean]> = {
  async begin(althing) {
    const tried: [string, boolean][] = []
    const runs = bookingOf(althing, (_, key, isStepKey) => {
      tried.push([key, isStepKey])
      throw new Error('the hotel is closed')
    })
    for (const id of ['tried', 'waiting']) {
      await runs.start(null, { id })
      await untilStep(runs, id, 'go')
    }
    await runs.signal('tried', 'go')
    await eventually('the run is parked', async () => (await runs.status('tried')).parked)
    return tried[0] as [string, boolean]
  },
  async resume(althing, [key, isStepKey]) {
    const undone = new Map<string, [string, boolean]>()
    const runs = bookingOf(althing, (id, ...seen) => void undone.set(id, seen))
    await runs.retry('tried')
    await assert.rejects(runs.result('tried'), { code: 'failed' })
    await assert.rejects(finish(runs, 'waiting'), { code: 'failed' })
    assert.deepEqual([undone.get('tried'), undone.get('waiting')?.[1]], [[key, isStepKey], isStepKey])
  },
}

const roundsOf = ({ workflows }: Althing, hasTax: boolean) =>
  workflows.open(
    'guard in a loop',
    async (workflow) => {
      const taxed: number[] = []
      for (const month of [1, 2, 3]) {
        if (hasTax && workflow.patched('tax')) taxed.push(await workflow.step('tax', () => month))
        await workflow.waitFor(`month ${month}`)
      }
      return taxed
    },
    { ...kept, replace: true },
  )

/** Up to 0.6, a guard that was false stayed false. A run from then keeps that answer. */
export const guardInLoop: Scenario = {
  since: '0.2',
  until: '0.6',
  async begin(althing) {
    const untaxed = roundsOf(althing, false)
    await untaxed.start(null, { id: '1' })
    await untilStep(untaxed, '1', 'month 1')
    const runs = roundsOf(althing, true)
    await runs.signal('1', 'month 1')
    await untilStep(runs, '1', 'month 2')
  },
  async resume(althing) {
    const runs = roundsOf(althing, true)
    for (const month of [2, 3]) await runs.signal('1', `month ${month}`)
    assert.deepEqual(await runs.result('1'), [])
  },
}

/** In the second of three periods, `charge` is called by a step of the run and by a step of its child. */
function periodsOf({ workflows }: Althing, charge: (key: string) => string) {
  const charging = (workflow: WorkflowContext) => workflow.step('charge', ({ key }) => charge(key), muchLater)
  const fee = workflows.open('period fee', charging, kept)
  const runs = workflows.open<readonly string[], readonly string[]>(
    'periods',
    async (workflow, done) => {
      if (done.length === 0) return await workflow.continueAsNew(['first'])
      if (done.length > 1) return [...done, await workflow.waitFor<string>('note')]
      const keys = await Promise.all([charging(workflow), workflow.child('fee', fee, null, { id: '1' })])
      return await workflow.continueAsNew([...done, ...keys])
    },
    kept,
  )
  return { runs, fee }
}

/** The notes are the keys of the failed attempts. An unread signal passes from period to period. */
export const periods: Scenario<readonly string[]> = {
  async begin(althing) {
    const keys: string[] = []
    const { runs, fee } = periodsOf(althing, (key) => {
      keys.push(key)
      throw new Error('the bank is closed')
    })
    await runs.start([], { id: '1' })
    await runs.signal('1', 'note', 'unread')
    for (const each of [runs, fee]) await untilStep(each, '1', 'charge', 'retrying')
    return keys
  },
  async resume(althing, keys) {
    const { runs, fee } = periodsOf(althing, (key) => key)
    for (const each of [runs, fee]) await each.retry('1')
    assert.deepEqual((await runs.result('1')).toSorted(), [...keys, 'first', 'unread'].toSorted())
  },
}

/** No worker has seen these runs, so only their starter and their signals have marked them. */
export const signalBeforeFirstTask: Scenario = {
  async begin({ workflows }) {
    const runs = workflows.open('early signal', undefined, kept)
    await runs.start('started', { id: 'started' })
    await runs.signal('started', 'item', 'größe')
    await runs.signalWithStart('signalled', 'item', 'größe', { input: 'signalled' })
    for (const id of ['idle', 'cancelled']) await runs.start(id, { id })
    await runs.cancel('cancelled')
  },
  async resume({ workflows }) {
    const runs = workflows.open('early signal', async (workflow, input: string) => {
      if (input === 'cancelled') await workflow.step('ship', neverAgain)
      return [input, await workflow.waitFor('item'), await workflow.waitFor('go')]
    })
    await runs.signal('idle', 'item', 'größe')
    for (const id of ['started', 'signalled', 'idle']) {
      await runs.signal(id, 'go', 'new')
      assert.deepEqual(await runs.result(id), [id, 'größe', 'new'])
    }
    await assert.rejects(runs.result('cancelled'), { code: 'failed' })
    assert.equal((await runs.status('cancelled')).runState, 'cancelled')
  },
}
