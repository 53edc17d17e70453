// One workflow with a run in every state.
import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { eventually } from '../../processes/support/eventually.ts'
import { century, type Scenario } from './scenario.ts'

/** A run's input is its id. The `old` writer fails the run `failed`, and has a bug that parks the run `parked`. */
function claimsOf({ workflows }: Althing, name: string, writer: string, undone: unknown[] = []) {
  const review = workflows.open(
    `${name} review`,
    async (workflow) =>
      `${await workflow.step('read', () => writer)} ${await workflow.waitFor<string>('verdict')}`,
    { keepFor: century },
  )
  const claim = workflows.open(
    name,
    async (workflow, id: string) => {
      const compensate = (result: unknown) => void undone.push([id, result])
      const reserved = await workflow.step('reserve', () => writer, { compensate })
      if (id === 'parked' && writer === 'old') throw new TypeError('a bug')
      const check = () => {
        if (id === 'failed' && writer === 'old') throw new Error('no proof')
        return writer
      }
      const checked = await workflow.step('check', check, { attempts: 1 })
      const children = id === 'parent' ? ['ended', 'waiting'] : []
      const verdicts = await Promise.all(
        children.map((child) => workflow.child(child, review, null, { id: child })),
      )
      workflow.setState('waiting')
      await workflow.waitFor('go')
      const note = id === 'completed' ? [] : [await workflow.waitFor<string>('note')]
      return [reserved, checked, ...verdicts, ...note].join(', ')
    },
    { perKey: { concurrency: 1 }, keepFor: century },
  )
  return { claim, review }
}

const ids = ['waiting', 'queued', 'keyless', 'parked', 'parent', 'completed', 'cancelled', 'terminated']
const keys: Readonly<Record<string, string>> = { waiting: 'größe', queued: 'größe', parent: 'ada' }

async function begin(althing: Althing, name: string): Promise<void> {
  const { claim, review } = claimsOf(althing, name, 'old')
  await claim.start('failed', { id: 'failed', key: 'failed' })
  for (const id of ids) {
    await claim.start(id, { id, key: keys[id] })
    await claim.signal(id, 'note', 'unread', { key: 'first' })
  }
  await assert.rejects(claim.result('failed'), { code: 'failed' })
  for (const id of ['waiting', 'keyless', 'completed', 'cancelled', 'terminated'])
    await eventually(`${id} waits`, () => claim.state(id))
  await eventually('the bug parks its run', async () => (await claim.status('parked')).parked)
  for (const id of ['ended', 'waiting'])
    await eventually(`the child ${id} waits`, async () => {
      const status = await review.status(id).catch(() => undefined)
      return status?.openSteps.includes('verdict')
    })
  await review.signal('ended', 'verdict', 'yes')
  await review.result('ended')
  await claim.signal('completed', 'go')
  await claim.result('completed')
  await claim.cancel('cancelled')
  await assert.rejects(claim.result('cancelled'), { code: 'failed' })
  await claim.terminate('terminated', { reason: 'a duplicate' })
}

async function expectFound({ workflows }: Althing, name: string): Promise<void> {
  const expected = {
    open: ['keyless', 'parent', 'parked', 'queued', 'waiting'],
    parked: ['parked'],
    completed: ['completed'],
    aborted: ['cancelled', 'failed'],
    failed: ['failed'],
    terminated: ['terminated'],
  }
  for (const [state, found] of Object.entries(expected)) {
    const { runs } = await workflows.search({ name, state: state as keyof typeof expected })
    assert.deepEqual({ [state]: runs.map(({ id }) => id) }, { [state]: found })
  }
  const claim = workflows.open(name)
  const { key, isQueued } = await claim.status('queued')
  assert.deepEqual({ key, isQueued }, { key: 'größe', isQueued: true })
  assert.match((await claim.status('parked')).parked ?? '', /a bug/)
  assert.match((await claim.status('failed')).error ?? '', /no proof/)
  assert.deepEqual((await claim.status('completed')).unresolved, [{ name: 'note', reason: 'unread-signal' }])
}

async function resume(althing: Althing, name: string): Promise<void> {
  await expectFound(althing, name)
  const undone: unknown[] = []
  const { claim, review } = claimsOf(althing, name, 'new', undone)
  assert.equal(await claim.result('completed'), 'old, old')
  assert.equal(await claim.sendSignal('waiting', 'note', 'again', { key: 'first' }), 'duplicate')
  await review.signal('waiting', 'verdict', 'no')
  await claim.retry('parked')
  await claim.resume('failed')
  await claim.signal('failed', 'note', 'late')
  const results = {
    waiting: 'old, old, unread',
    queued: 'new, new, unread',
    keyless: 'old, old, unread',
    parked: 'old, new, unread',
    parent: 'old, old, old yes, old no, unread',
    failed: 'new, new, late',
  }
  for (const id of Object.keys(results)) await claim.signal(id, 'go')
  for (const [id, result] of Object.entries(results)) assert.equal(await claim.result(id), result)
  assert.deepEqual(undone, [])
}

export const runsInEveryState: Scenario = {
  since: '0.2',
  begin: (althing) => begin(althing, 'claim'),
  resume: (althing) => resume(althing, 'claim'),
}

/** The same, left by a crash. */
export const runsWithSetting: Scenario = {
  since: '0.5',
  isInterrupted: true,
  begin: (althing) => begin(althing, 'safe claim'),
  resume: (althing) => resume(althing, 'safe claim'),
}
