// Runs that go on after a refusal, and updates that fail. Each case holds on keys and in PostgreSQL's tables.
import { expect } from 'vitest'
import type { WorkflowContext, WorkflowStepOptions } from '../../src/blocks/workflows/index.ts'
import type { AlthingError } from '../../src/core/contracts/errors.ts'
import { reject } from '../../src/core/retries/retry-errors.ts'
import type { LongLifeBed } from './long-life-bed.ts'
import { dayMs, minuteMs } from './trouble.ts'

const failure = (status: number): Error => Object.assign(new Error(`status ${status}`), { status })
const fate = ({ code, outcome }: AlthingError): string => `${code} ${outcome}`

const troubles: Record<string, readonly [() => Error, WorkflowStepOptions?]> = {
  declined: [() => failure(402)],
  rejected: [() => reject('no')],
  counted: [() => failure(503), { attempts: 2 }],
  timed: [() => failure(503), { retryFor: '5s' }],
  outage: [() => failure(503)],
  key: [() => failure(401), { attempts: 2 }],
}
const ids = Object.keys(troubles)

function lateFailures(catches: boolean) {
  const world = { isDown: true, undone: 0, keys: new Set<string>() }
  const body = async (workflow: WorkflowContext): Promise<string> => {
    const [error, options] = troubles[workflow.id] ?? []
    await workflow.step('reserve', () => {}, { compensate: () => (world.undone += 1) })
    await workflow.pointOfNoReturn()
    const charge = ({ key }: { key: string }): string => {
      world.keys.add(key)
      if (world.isDown) throw error?.()
      return 'paid'
    }
    const charges = Promise.all([1, 2, 3].map(() => workflow.step('charge', charge, options as object)))
    return (await (catches ? charges.catch(() => ['late fee']) : charges)).join()
  }
  return { world, body }
}

async function caughtVerdicts(bed: LongLifeBed): Promise<void> {
  const { body } = lateFailures(true)
  const flow = await bed.deploy(body, { parkAfter: 8 })
  for (const id of ids) await flow.start(null, { id })
  await bed.sleep(2 * minuteMs)
  const statuses = await Promise.all(ids.map((id) => flow.status(id)))
  expect(statuses.map(({ runState }) => runState).join()).toBe(
    'completed,completed,completed,completed,parked,parked',
  )
}

async function uncaughtVerdicts(bed: LongLifeBed): Promise<void> {
  const { world, body } = lateFailures(false)
  const flow = await bed.deploy(body)
  const states = async () =>
    (await Promise.all(ids.map((id) => flow.status(id)))).map((each) => each.runState)
  for (const id of ids) await flow.start(null, { id })
  await bed.sleep(13 * minuteMs)
  expect(new Set(await states())).toEqual(new Set(['parked']))
  await flow.retry('declined')
  await bed.sleep(1_000)
  expect((await flow.status('declined')).parked).toMatch(/^charge.*status 402/)
  world.isDown = false
  await bed.sleep(6 * minuteMs)
  expect((await states()).join()).toBe('parked,parked,completed,completed,completed,completed')
  await flow.retry('declined')
  await flow.skip('rejected', { result: 'by hand' })
  await bed.sleep(1_000)
  await flow.retry('rejected')
  expect(await flow.result('declined')).toBe('paid,paid,paid')
  expect((await flow.result('rejected')).split(',').sort().join()).toBe('by hand,paid,paid')
  expect([world.undone, world.keys.size]).toEqual([0, 3 * ids.length])
}

function repayments(charged: unknown[]) {
  return async (workflow: WorkflowContext): Promise<void> => {
    await workflow.waitFor('approved')
    for (;;) {
      const update = await workflow.waitForUpdate<string>('repay')
      if (update.value === 'slow') await workflow.sleep('slow', '1m')
      await update.reply(await workflow.step('charge', () => charged.push(update.value)))
    }
  }
}

async function withdrawnUpdates(bed: LongLifeBed): Promise<void> {
  const charged: unknown[] = []
  const flow = await bed.deploy(repayments(charged))
  const repay = (key: string, more = {}) => flow.update('a', 'repay', key, { key, ...more }).catch(fate)
  await flow.start(null, { id: 'a' })
  for (let day = 0; day < 3; day++) {
    expect(await repay('early')).toBe('timeout none')
    await bed.sleep(3 * dayMs)
  }
  const caller = new AbortController()
  const aborted = repay('aborted', { signal: caller.signal })
  await bed.sleep(1_000)
  caller.abort()
  expect(await aborted).toBe('aborted none')
  const [hasty, patient] = [repay('shared', { timeout: '1s' }), repay('shared')]
  expect(await hasty).toBe('timeout none')
  await flow.signal('a', 'approved')
  expect(await patient).toBe(1)
  expect(await Promise.all([repay('early'), repay('early')])).toEqual([2, 2])
  expect(await repay('slow')).toBe('timeout unknown')
  await bed.sleep(6 * dayMs)
  expect([await repay('early'), await repay('slow'), charged]).toEqual([2, 3, ['shared', 'early', 'slow']])
}

async function raceWithWithdrawal(bed: LongLifeBed): Promise<void> {
  const charged: unknown[] = []
  const flow = await bed.deploy(async (workflow, stepMs: number) => {
    // The task reads the update early, and takes it only after the step.
    const busy = workflow.step('busy', () => bed.sleep(stepMs))
    await workflow.race({ busy, other: workflow.waitFor('other') })
    const update = await workflow.waitForUpdate('repay')
    await update.reply(await workflow.step('charge', () => void charged.push(workflow.id)))
  })
  const answered: string[] = []
  const fates = new Set<unknown>()
  for (const stepMs of [500, 990, 998, 999, 1_000, 1_001, 1_002, 1_010, 2_000]) {
    const { id } = await flow.start(stepMs)
    const outcome = await flow.update(id, 'repay', null, { timeout: '1s' }).catch(fate)
    fates.add(outcome)
    if (outcome !== 'timeout none') answered.push(id)
  }
  await bed.sleep(minuteMs)
  expect([charged, fates.has(undefined), fates.has('timeout none')]).toEqual([answered, true, true])
}

async function deadCaller(bed: LongLifeBed): Promise<void> {
  const charged: unknown[] = []
  const flow = await bed.deploy(repayments(charged))
  await flow.start(null, { id: 'a' })
  const lost = flow.update('a', 'repay', 'lost', { key: 'lost' }).catch(fate)
  await bed.sleep(1_000)
  bed.link.isCutOff = true
  expect(await lost).toMatch(/ unknown$/)
  bed.link.isCutOff = false
  await bed.sleep(20 * dayMs)
  await flow.signal('a', 'approved')
  await bed.sleep(minuteMs)
  expect(charged).toEqual([])
  expect(await flow.update('a', 'repay', 'lost', { key: 'lost' })).toBe(1)
  await bed.sleep(minuteMs)
  expect(charged).toEqual(['lost'])
}

async function malformedMessages(bed: LongLifeBed): Promise<void> {
  type Change = { readonly type: string }
  const body = async (workflow: WorkflowContext): Promise<string[]> => {
    const types: string[] = []
    workflow.setState('open')
    const due = workflow.sleep('due', '10d')
    for (;;) {
      const update = workflow.waitForUpdate<Change>('change')
      const first = await workflow.race({ due, update, note: workflow.waitFor<Change>('note') })
      if (first.name === 'due') return types
      workflow.setState('changing')
      const { type } = first.name === 'note' ? first.value : first.value.value
      if (type === 'unknown') throw new Error('no such change')
      if (type === 'end') throw reject('ended')
      types.push(type)
      workflow.setState('open')
      if (first.name === 'update') await first.value.reply('ok')
    }
  }
  const flow = await bed.deploy(body)
  const change = (id: string, value: unknown) =>
    flow
      .update(id, 'change', value)
      .catch(({ code, cause }: AlthingError) => `${code} ${(cause as Error)?.name}`)
  for (const id of ['a', 'ended']) await flow.start(null, { id })
  await bed.sleep(5 * dayMs)
  const changes = [null, { type: 'unknown' }, { type: 'holiday' }, null]
  const replies: unknown[] = []
  for (const value of changes) replies.push(await change('a', value))
  expect(replies).toEqual(['failed TypeError', 'failed Error', 'ok', 'failed TypeError'])
  expect(await flow.state('a')).toBe('open')
  expect(await change('ended', { type: 'end' })).toBe('conflict undefined')
  for (const value of [null, { type: 'noted' }]) await flow.signal('a', 'note', value)
  await bed.sleep(5 * minuteMs)
  expect((await flow.status('a')).parked).toContain('skip drops it')
  expect(await flow.skip('a', { dryRun: true })).toMatchObject({ skips: ['note#2'], isSafe: false })
  expect(await flow.skip('a')).toBe(true)
  await bed.sleep(5 * dayMs)
  expect((await flow.status('a')).runState).toBe('completed')
  expect(await flow.result('a')).toEqual(['holiday', 'noted'])
}

export const loanLives = {
  'past the point of no return, a verdict can be caught, and trouble cannot': caughtVerdicts,
  'past the point of no return, an uncaught verdict parks the run at its step': uncaughtVerdicts,
  'an update is withdrawn when its caller gives up, and its key still applies once': withdrawnUpdates,
  'an update is either withdrawn or taken, also if a task has read it': raceWithWithdrawal,
  'the update of a caller that has died expires': deadCaller,
  'a malformed update is refused, and a malformed signal can be skipped': malformedMessages,
}
