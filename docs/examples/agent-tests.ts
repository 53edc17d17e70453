import assert from 'node:assert'
import { isStepCount, streamText, tool } from 'ai'
import type { WorkflowContext } from 'althing'
import { durable, stepOf } from 'althing/ai'
import { testWorkflow } from 'althing/testing/workflows'
import { z } from 'zod'
import { model } from './ai-sdk/stand-ins.ts'

function turnWith(send: (key: string) => void, ask: (token: string) => void) {
  const mail = tool({
    inputSchema: z.object({ to: z.string(), text: z.string() }),
    execute: (_input, options) => send(stepOf(options).key),
  })
  return async (workflow: WorkflowContext, prompt: string) => {
    const settings = durable(
      workflow,
      { model, tools: { mail }, toolApproval: { mail: 'user-approval' } },
      { onApproval: ({ token }) => ask(token) },
    )
    return await streamText({ ...settings, prompt, stopWhen: isStepCount(20) }).text
  }
}

await testWorkflow(
  async ({ althing, sleep }) => {
    const sent = new Set<string>()
    let token = ''
    const turn = turnWith(
      (key) => void sent.add(key),
      (asked) => void (token = asked),
    )
    const turns = althing.workflows.open('turn', turn)
    await turns.start('Say hello to Ada', { id: '1' })
    await sleep('20h')
    assert.equal(sent.size, 0)
    await althing.workflows.resolveToken(token, true)
    await turns.result('1')
    assert.equal(sent.size, 1)
  },
  { crashes: true },
)
