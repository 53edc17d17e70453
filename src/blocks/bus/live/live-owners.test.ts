import { expect, test } from 'vitest'
import { aborted, failureOf, simulate } from '../../../core/block/test-bed.test-support.ts'
import { Althing } from '../../althing.ts'

test('a workflow step that timed out can neither write to its stream nor end it', async () => {
  await simulate(async ({ store, world }) => {
    await using althing = new Althing(store, world)
    const live = althing.bus.live('a')
    const failures: unknown[] = []
    const workflow = althing.workflows.open('answer', async (saga) => {
      await saga.step(
        'ask',
        async (step) => {
          const producing = live.produce(step, async ({ write, signal }) => {
            write(`attempt ${step.attempt}`)
            if (step.attempt === 1) await aborted(signal)
            write('done')
          })
          failures.push(await failureOf(producing))
        },
        { timeout: '5s' },
      )
    })
    const running = workflow.run(undefined)
    const seen: string[] = []
    for await (const event of live.follow()) seen.push(event.type === 'chunk' ? event.data : event.type)
    await running
    expect(seen).toEqual(['attempt 1', 'interrupted', 'reset', 'attempt 2', 'done', 'end'])
    expect(failures).toMatchObject([{ code: 'timeout' }, undefined])
  })
})
