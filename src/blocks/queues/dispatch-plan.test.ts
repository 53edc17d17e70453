import { describe, expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { DispatchPlan, type JobFacts, type Limits } from './dispatch-plan.ts'

const job = (id: string, facts: Partial<JobFacts> = {}): JobFacts => ({
  id,
  order: 1,
  priority: 0,
  key: '',
  notBeforeMs: 0,
  isBlocked: false,
  ...facts,
})

function planOf(limits: Limits, jobs: readonly JobFacts[], capacity = 100): DispatchPlan {
  const plan = new DispatchPlan()
  plan.configure(limits)
  plan.setWorker('w', capacity)
  for (const each of jobs) plan.add(each)
  return plan
}

const taken = (plan: DispatchPlan, nowMs = 0): string[] => plan.take(nowMs, 100).map(({ id }) => id)

describe('the plan of a dispatcher', () => {
  test('does not remember every delayed job that was cancelled', () => {
    const plan = planOf({}, [job('kept', { notBeforeMs: 9_000 })])
    for (let n = 1; n <= 1_500; n++) {
      plan.add(job(`gone${n}`, { notBeforeMs: n }))
      plan.remove(`gone${n}`)
    }
    expect(plan.nextMs()).toBeGreaterThan(1_000)
    expect([taken(plan, 8_999), taken(plan, 9_000)]).toEqual([[], ['kept']])
  })

  test('takes jobs by priority, then in their order', () => {
    const plan = planOf({}, [
      job('a', { order: 2 }),
      job('b', { order: 1 }),
      job('c', { order: 3, priority: 1 }),
    ])
    expect(taken(plan)).toEqual(['c', 'b', 'a'])
  })

  test('gives no worker more than it takes, and workers take turns', () => {
    const plan = planOf(
      {},
      ['a', 'b', 'c', 'd'].map((id) => job(id)),
      1,
    )
    plan.setWorker('v', 2)
    expect(plan.take(0, 100).map(({ id, worker }) => `${id} ${worker}`)).toEqual(['a w', 'b v', 'c v'])
    plan.remove('a')
    expect(taken(plan)).toEqual(['d'])
  })

  test('lets keys take turns, each within its limit', () => {
    const jobs = ['a1', 'a2', 'a3', 'b1', 'b2'].map((id, order) => job(id, { order, key: id.slice(0, 1) }))
    const plan = planOf({ perKey: { concurrency: 2 } }, jobs)
    expect(taken(plan)).toEqual(['a1', 'b1', 'a2', 'b2'])
    plan.remove('a1')
    expect(taken(plan)).toEqual(['a3'])
  })

  test('keeps the order of a key over a retry of which it hears before it knows the limits', () => {
    const plan = planOf({}, [job('a', { order: 1, key: 'k' }), job('b', { order: 2, key: 'k' })], 0)
    plan.tried('a', 1, 500)
    plan.configure({ perKey: { concurrency: 1 } })
    plan.setWorker('v', 5)
    expect(taken(plan, 100)).toEqual([])
    expect(taken(plan, 500)).toEqual(['a'])
  })

  test('holds a rate over any stretch of time', () => {
    const plan = planOf(
      { rate: { max: 2, perMs: 1_000 } },
      ['a', 'b', 'c', 'd'].map((id) => job(id)),
    )
    const first = plan.take(9_500, 100)
    expect(first.map(({ id }) => id)).toEqual(['a', 'b'])
    for (const each of first) plan.confirm(each, 10_000)
    expect(taken(plan, 10_999)).toEqual([])
    const nextMs = plan.nextMs() ?? 0
    expect(nextMs).toBeGreaterThan(10_999)
    expect(nextMs).toBeLessThan(11_100)
    expect(taken(plan, nextMs)).toEqual(['c', 'd'])
  })

  test('starts nothing before its time, nor before what it comes after', () => {
    const plan = planOf({}, [
      job('late', { notBeforeMs: 500 }),
      job('first'),
      job('then', { isBlocked: true }),
    ])
    expect(taken(plan)).toEqual(['first'])
    expect(plan.nextMs()).toBe(500)
    plan.unblock('then')
    expect(taken(plan, 499)).toEqual(['then'])
    expect(taken(plan, 500)).toEqual(['late'])
  })

  test('with one job of a key at a time, a failed one is tried again before the next', () => {
    const jobs = ['a1', 'a2', 'b1'].map((id, order) => job(id, { order, key: id.slice(0, 1) }))
    const plan = planOf({ perKey: { concurrency: 1 } }, jobs)
    expect(taken(plan)).toEqual(['a1', 'b1'])
    plan.tried('a1', 1, 100)
    plan.deactivate('a1')
    expect(taken(plan, 99)).toEqual([])
    expect(taken(plan, 100)).toEqual(['a1'])
    plan.remove('a1')
    expect(taken(plan, 100)).toEqual(['a2'])
  })

  test('never has more at work than allowed, and takes each job once, whatever comes in whatever order', () => {
    for (let seed = 1; seed <= effort(40, 200); seed++) {
      let state = seed
      const draw = (below: number) => (state = (state * 48_271) % 2_147_483_647) % below
      const plan = planOf({ concurrency: 5, perKey: { concurrency: 2 } }, [], 3)
      plan.setWorker('v', 4)
      const active = new Map<string, string>()
      const waiting = new Set<string>()
      let order = 0
      for (let step = 0; step < 300; step++) {
        const [some] = [...active.keys()].slice(draw(active.size + 1))
        if (draw(3) === 0 && some !== undefined) {
          if (draw(4) === 0) {
            plan.deactivate(some)
            waiting.add(some)
          } else plan.remove(some)
          active.delete(some)
        } else if (draw(2) === 0) {
          const id = `${draw(3)}-${order++}`
          plan.add(job(id, { order, key: id.slice(0, 1), priority: draw(2) }))
          waiting.add(id)
        }
        for (const { id } of plan.take(step, 1 + draw(3))) {
          expect(waiting.delete(id)).toBe(true)
          active.set(id, id.slice(0, 1))
        }
        expect(active.size).toBeLessThanOrEqual(5)
        for (const key of ['0', '1', '2'])
          expect([...active.values()].filter((each) => each === key).length).toBeLessThanOrEqual(2)
      }
    }
  })
})
