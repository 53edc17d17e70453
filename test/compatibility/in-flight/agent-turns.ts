import assert from 'node:assert/strict'
import type { UIMessageChunk } from 'ai'
import type { Althing } from 'althing'
import type { durable as Durable } from 'althing/ai'
import { eventually } from '../../processes/support/eventually.ts'
import { century, type Scenario, withSetting } from './scenario.ts'

const tokens = { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0, text: 1, reasoning: 0 }
const usage = { inputTokens: tokens, outputTokens: tokens }

/** Looks something up, asks before it pays, and then answers. `calls` gets each real call of the model or a tool. */
async function agentOf(althing: Althing, durable: typeof Durable, calls: string[]) {
  const { isStepCount, jsonSchema, simulateReadableStream, streamText, tool } = await import('ai')
  const { MockLanguageModelV4 } = await import('ai/test')
  const model = new MockLanguageModelV4({
    async doStream({ prompt }) {
      const round = prompt.filter(({ role }) => role === 'assistant').length
      const toolName = ['look', 'pay'][round]
      calls.push(`model ${round}`)
      const finishReason = { unified: toolName ? 'tool-calls' : 'stop', raw: undefined } as const
      const chunks = [
        { type: 'text-start', id: 't' } as const,
        { type: 'text-delta', id: 't', delta: `größe ${round}` } as const,
        { type: 'text-end', id: 't' } as const,
        ...(toolName ? [{ type: 'tool-call', toolCallId: `c${round}`, toolName, input: '{}' } as const] : []),
        { type: 'finish', finishReason, usage } as const,
      ]
      return { stream: simulateReadableStream({ chunks, initialDelayInMs: null, chunkDelayInMs: null }) }
    },
  })
  const toolOf = (name: string) =>
    tool({ inputSchema: jsonSchema({ type: 'object' }), execute: async () => calls.push(name) })
  const tools = { look: toolOf('look'), pay: toolOf('pay') }
  return althing.workflows.open(
    'open-turn',
    async (workflow) => {
      const settings = durable(
        workflow,
        { model, tools, toolApproval: { pay: 'user-approval' } },
        {
          live: althing.bus.live<UIMessageChunk>(`open-turn/${workflow.id}`),
          approvalTimeout: century,
          onApproval: ({ token }) => calls.push(token),
        },
      )
      return await streamText({ ...settings, prompt: 'Pay it', stopWhen: isStepCount(5) }).text
    },
    { keepFor: century },
  )
}

/** A streamed turn of `althing/ai` that waits for an approval. The notes are its token. */
export const openTurn: Scenario<string> = {
  since: '0.6.0',
  async begin(recorder, release) {
    const calls: string[] = []
    const { durable } = await release.loadAi()
    const turns = await agentOf(withSetting(recorder, release, '0.6'), durable, calls)
    await turns.start(null, { id: '1' })
    await eventually('the request for approval is stored', async () =>
      (await turns.status('1')).steps.find(
        ({ name, state }) => name === 'ask for pay c1' && state === 'done',
      ),
    )
    return calls[3] as string
  },
  async resume(althing, token) {
    const calls: string[] = []
    const turns = await agentOf(althing, (await import('althing/ai')).durable, calls)
    assert.equal(await althing.workflows.resolveToken(token, true), 'accepted')
    assert.equal(await turns.result('1'), 'größe 2')
    assert.deepEqual(calls, ['pay', 'model 2'])
  },
}
