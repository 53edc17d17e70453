import assert from 'node:assert/strict'
import { eventually } from '../../processes/support/eventually.ts'
import { century, type Scenario } from './scenario.ts'

const payouts = { name: 'payouts', every: '1s', missed: 'run-all' } as const

/** A cron schedule that was paused while it caught up. The notes are the times that still waited. */
export const pausedCatchUp: Scenario<number[]> = {
  since: '0.6',
  async begin({ cron }) {
    await (await cron.schedule({ ...payouts, run() {} })).stop()
    const stoppedMs = Date.now()
    await eventually('three runs are missed', async () => Date.now() > stoppedMs + 3_500 || undefined)
    let firstMs: number | undefined
    const schedule = await cron.schedule({
      ...payouts,
      async run({ scheduledMs }) {
        await cron.pause(payouts.name)
        firstMs = scheduledMs
      },
    })
    const ranMs = await eventually('the first one has run', async () => firstMs)
    await schedule.stop()
    return [ranMs + 1_000, ranMs + 2_000]
  },
  async resume({ cron }, waiting) {
    const ran: number[] = []
    const schedule = await cron.schedule({ ...payouts, run: ({ scheduledMs }) => void ran.push(scheduledMs) })
    await cron.resume(payouts.name)
    await eventually('the waiting runs have run', async () => ran.length >= waiting.length || undefined)
    await schedule.stop()
    assert.deepEqual(ran.slice(0, waiting.length), waiting)
  },
}

/** An agent's turn that was stopped during a tool call. Its model call is marked as having no effect. */
export const stoppedTool: Scenario = {
  since: '0.6',
  async begin({ workflows }, release) {
    const { durable } = await release.loadAi()
    const { generateText, jsonSchema, tool } = await import('ai')
    const { MockLanguageModelV4 } = await import('ai/test')
    const tokens = { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0, text: 1, reasoning: 0 }
    const model = new MockLanguageModelV4({
      doGenerate: {
        content: [{ type: 'tool-call', toolCallId: 'call-1', toolName: 'pay', input: '{}' }],
        finishReason: { unified: 'tool-calls', raw: undefined },
        usage: { inputTokens: tokens, outputTokens: tokens },
        warnings: [],
      },
    })
    const pay = tool({
      inputSchema: jsonSchema({ type: 'object' }),
      execute: (): Promise<string> => Promise.reject(new Error('socket hang up')),
    })
    const toolSteps = { pay: { backoff: { first: '1h' }, retryFor: '1d' } } as const
    const turns = workflows.open(
      'stopped-turn',
      async (workflow) =>
        void (await generateText({
          ...durable(workflow, { model, tools: { pay } }, { toolSteps }),
          prompt: '',
        })),
      { keepFor: century },
    )
    await turns.start(null, { id: '1' })
    await eventually('the tool has failed once', async () =>
      (await turns.status('1')).steps.find(({ error }) => error !== undefined),
    )
    await turns.terminate('1', { reason: 'the user stopped it' })
  },
  async resume({ workflows }) {
    const { unresolved } = await workflows.open('stopped-turn').status('1')
    assert.deepEqual(
      unresolved?.map(({ name }) => name),
      ['pay call-1'],
    )
  },
}
