// A compensation that cannot finish holds back only those of the steps that came before its own.
import { expect, test } from 'vitest'
import { type App, simulate } from '../../core/block/test-bed.test-support.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { testWorkflow } from '../../programs/testing/workflows/index.ts'
import { deployBed } from './deploy-bed.test-support.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

const id = '1'
const backers = ['a', 'b', 'c', 'd']
type Trouble = 'is refused' | 'fails' | 'hangs'

function campaignBed(app: App, troubles: Record<string, Trouble>) {
  const bed = deployBed(app)
  const broken = new Map(Object.entries(troubles))
  const [undone, tried] = [[] as string[], [] as string[]]
  const undo = async (name: string): Promise<void> => {
    tried.push(name)
    while (broken.get(name) === 'hangs') await bed.settle(60_000)
    if (broken.has(name)) throw broken.get(name) === 'fails' ? new Error('down') : reject('disputed')
    undone.push(name)
  }
  const pay = (workflow: WorkflowContext, name: string) =>
    workflow.step(name, () => 1, { compensate: () => undo(name) })
  const fail = async (settle: (workflow: WorkflowContext, name: string) => Promise<unknown>) => {
    const body = async (workflow: WorkflowContext) => {
      await pay(workflow, 'open')
      workflow.defer('close', () => undo('close'))
      await Promise.all(backers.map((name) => settle(workflow, name)))
      await pay(workflow, 'pay out')
      throw reject('the project failed')
    }
    await bed.deploy(body, { backoff: { first: '1s', max: '1s' } }).start(null, { id })
    await bed.settle(60_000)
  }
  return { ...bed, broken, undone, tried, undo, pay, fail }
}

test.each(
  (['is refused', 'fails', 'hangs'] as const).flatMap((how) => [
    [how, 'step'] as const,
    [how, 'child'] as const,
  ]),
)('a compensation that %s holds back only the earlier ones, not those of a parallel %s', (how, kind) =>
  simulate(async (app) => {
    const { runs, service, broken, undone, undo, pay, fail, settle, stateOf } = campaignBed(app, { c: how })
    const settlement = service.open('settle', async () => 1)
    await fail((workflow, name) =>
      kind === 'step'
        ? pay(workflow, name)
        : workflow.child(name, settlement, null, { compensate: () => undo(name) }),
    )
    await settle(600_000)
    expect(undone).toEqual(['pay out', 'd', 'b', 'a'])
    expect(await stateOf()).toBe(how === 'hangs' ? 'compensating' : 'parked')
    broken.clear()
    await runs.retry(id)
    await expect(runs.result(id)).rejects.toThrow('the project failed')
    expect(undone.slice(4)).toEqual(['c', 'close', 'open'])
  }),
)

test('several stuck compensations are all shown, and only an operator repeats a refused one', () =>
  simulate(async (app) => {
    const troubles = { d: 'is refused', c: 'fails', a: 'is refused' } as const
    const { runs, broken, undone, tried, pay, fail, settle } = campaignBed(app, troubles)
    const parked = (ms?: number) => settle(ms).then(async () => (await runs.status(id)).parked)
    await fail(pay)
    expect(await parked()).toBe('d: disputed. Also stuck: "c", "a"')
    await expect(runs.resume(id)).rejects.toThrow('retry or skip its compensation first')
    broken.delete('c')
    expect([await parked(310_000), undone]).toEqual(['d: disputed. Also stuck: "a"', ['pay out', 'b', 'c']])
    await runs.skip(id)
    expect([await parked(), tried.filter((name) => name === 'a' || name === 'd')]).toEqual([
      'a: disputed',
      ['d', 'a'],
    ])
    await runs.retry(id)
    expect([await parked(), tried.slice(-2), undone.length]).toEqual(['a: disputed', ['c', 'a'], 3])
    await runs.skip(id, { step: 'a' })
    expect([await parked(), undone.slice(3)]).toEqual([undefined, ['close', 'open']])
  }))

test('a child whose own rollback is parked does not stop the refunds of its siblings', () =>
  simulate(async (app) => {
    const { service, undone, undo, pay, deploy, settle } = campaignBed(app, { c: 'is refused' })
    const settlement = service.open('settle', async (workflow, name: string) => {
      if (name === 'c') await pay(workflow, name).then(() => workflow.waitFor('never'))
    })
    await deploy(async (workflow) => {
      await pay(workflow, 'open')
      const settled = backers.map((name) =>
        workflow.child(name, settlement, name, { compensate: () => undo(name) }),
      )
      await Promise.all(settled)
    }).start(null, { id, timeout: '1m' })
    await settle(120_000)
    expect(undone).toEqual(['d', 'b', 'a'])
  }))

test('a stuck cleanup holds back the earlier ones, and a stuck loser of a race no other loser', () =>
  simulate(async (app) => {
    const { runs, undone, undo, pay, deploy, settle } = campaignBed(app, { c: 'is refused', y: 'is refused' })
    await deploy(async (workflow) => {
      for (const name of 'xyz') workflow.defer(name, () => undo(name))
      const members = { a: pay(workflow, 'a'), b: pay(workflow, 'b'), c: pay(workflow, 'c') }
      await Promise.all(Object.values(members))
      await workflow.race(members, { compensateLosers: true })
    }).start(null, { id })
    for (const [parked, names] of Object.entries({ c: 'b', y: 'bz' })) {
      await settle()
      expect([(await runs.status(id)).parked, undone.join('')]).toEqual([`${parked}: disputed`, names])
      await runs.skip(id)
    }
    await runs.result(id)
    expect(undone.join('')).toBe('bzx')
  }))

test('parallel branches are each undone in order beside a refusal, through a crash at every commit', () =>
  testWorkflow(
    async ({ althing, sleep }) => {
      const undone = new Set<string>()
      const runs = althing.workflows.open('run', async (workflow) => {
        const step = (name: string) =>
          workflow.step(name, () => {}, {
            compensate: () => (name === 'b1' ? Promise.reject(reject('disputed')) : void undone.add(name)),
          })
        await step('open')
        await Promise.all([step('a1').then(() => step('a2')), step('b1').then(() => step('b2'))])
        throw reject('no')
      })
      await runs.start(null, { id })
      await sleep('1h')
      expect([...undone].sort()).toEqual(['a1', 'a2', 'b2'])
      expect([...undone].filter((name) => name !== 'b2')).toEqual(['a2', 'a1'])
      await runs.skip(id)
      await sleep('1h')
      expect([[...undone].at(-1), (await runs.status(id)).runState]).toEqual(['open', 'failed'])
    },
    { crashes: true },
  ))
