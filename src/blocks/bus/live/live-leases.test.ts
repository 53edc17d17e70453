import { expect, test } from 'vitest'
import { prefixRange } from '../../../core/base/bytes.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import { testWorkflow, type WorkflowTest } from '../../../programs/testing/workflows/index.ts'
import { livePrefix } from '../bus-keys.ts'

const large = 'x'.repeat(300_000)

/** A turn writes, waits for an answer, and writes that. */
function scene({ althing }: WorkflowTest) {
  const output = (id: string) => althing.bus.live(id, { retention: '1m' })
  const state = { isDown: false }
  const turns = althing.workflows.open(
    'turn',
    async (workflow, first: string) => {
      const say = (text: string) =>
        workflow.step('say', (step) =>
          output(workflow.id).produce(
            step,
            ({ write }) => {
              if (state.isDown) throw reject('down')
              write(text)
            },
            { append: true },
          ),
        )
      await say(first)
      await say(await workflow.waitFor<string>('answer'))
    },
    { output, keepFor: '7d' },
  )
  const followed = async () => {
    const seen: unknown[] = []
    for await (const event of output('a').follow())
      seen.push(
        event.type === 'chunk' ? event.data : event.type === 'end' ? (event.error ?? 'end') : event.type,
      )
    return seen
  }
  const stored = async () => (await althing.raw.range(prefixRange(livePrefix))).kvs
  return { turns, live: output('a'), followed, stored, state }
}

test('a stream lasts while its run waits, keeps its retention afterwards, and ends while the run is stored', () =>
  testWorkflow(async (context) => {
    const { turns, live, followed, stored } = scene(context)
    const early = followed()
    await turns.start(large, { id: 'a' })
    await context.sleep('30d')
    await turns.signal('a', 'answer', 'secret')
    await context.sleep('30s')
    for (const seen of [await early, await followed()]) expect(seen).toEqual([large, 'secret', 'end'])
    await context.sleep('2m')
    expect([await followed(), await live.read()]).toEqual([['expired'], undefined])
    expect((await stored()).map(({ value }) => Buffer.from(value).includes('secret'))).toEqual([false])
    await context.sleep('8d')
    expect(await stored()).toEqual([])
  }))

test('with a crash at each commit, no chunk is lost or outlives its retention', () =>
  testWorkflow(
    async (context) => {
      const { turns, followed, stored } = scene(context)
      await turns.start('hi', { id: 'a' })
      await context.sleep('1h')
      await turns.signal('a', 'answer', 'yes')
      await context.sleep('30s')
      expect(await followed()).toEqual(['hi', 'yes', 'end'])
      await context.sleep('2m')
      expect(await stored()).toHaveLength(1)
    },
    { crashes: true },
  ))

test.each([
  ['10s', ['hi', 'yes', 'end']],
  ['1h', ['yes', 'end']],
] as const)('a resume after %s reopens the stream with what is left', (pause, seen) =>
  testWorkflow(async (context) => {
    const { turns, followed, state } = scene(context)
    await turns.start('hi', { id: 'a' })
    await context.sleep('1s')
    state.isDown = true
    await turns.signal('a', 'answer', 'yes')
    await context.sleep(pause)
    state.isDown = false
    await turns.resume('a')
    await context.sleep('1s')
    expect(await followed()).toEqual(seen)
  }),
)

test('a reserved stream has not started, so its first attempt causes no reset', () =>
  testWorkflow(async ({ althing, sleep }) => {
    const live = althing.bus.live('a')
    const turns = althing.workflows.open(
      'turn',
      async (workflow) => {
        await workflow.sleep('rest', '1h')
        await workflow.step('say', (step) => live.produce(step, ({ write }) => write('hi'), { end: false }))
        await workflow.sleep('rest', '1h')
      },
      { output: () => live },
    )
    await turns.start(null, { id: 'a' })
    await sleep('1m')
    expect(await live.read()).toBeUndefined()
    const first = live.follow()[Symbol.asyncIterator]().next()
    await sleep('110m')
    expect([(await first).value.type, (await live.read())?.chunks]).toEqual(['chunk', ['hi']])
  }))

test("an erased run's stream is gone after the retention", () =>
  testWorkflow(async (context) => {
    const { turns, followed, stored } = scene(context)
    await turns.start('hi', { id: 'a' })
    await context.sleep('1s')
    await turns.terminate('a')
    await context.sleep('1s')
    expect(await followed()).toEqual(['hi', 'terminated'])
    await turns.erase('a')
    await context.sleep('2m')
    expect(await stored()).toEqual([])
  }))

test.each(['resume', 'restart'] as const)('%s reopens the stream before any worker gets to it', (repair) =>
  testWorkflow(async (context) => {
    const { turns, live, state, followed } = scene(context)
    await turns.start('hi', { id: 'a' })
    await context.sleep('1s')
    state.isDown = true
    await turns.signal('a', 'answer', 'yes')
    await context.sleep('1s')
    await turns.close()
    await turns[repair]('a', { dryRun: true })
    expect(await live.read()).toMatchObject({ state: 'ended', error: 'failed' })
    await turns[repair]('a')
    expect((await live.read())?.state).not.toBe('ended')
    const following = followed()
    await scene(context).turns.signal('a', 'answer', 'yes')
    await context.sleep('1s')
    expect((await following).slice(-2)).toEqual(['yes', 'end'])
  }),
)
