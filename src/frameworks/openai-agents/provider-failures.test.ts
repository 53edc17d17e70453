// OpenAI's real client and model, with the answers that the SDK turns into errors of its own.
import { Agent, OpenAIResponsesModel, Runner } from '@openai/agents'
import OpenAI from 'openai'
import { expect, test } from 'vitest'
import { testWorkflow } from '../../programs/testing/workflows/index.ts'
import { modelOf, useSpans } from './agent-scene.test-support.ts'
import { durable } from './index.ts'

useSpans()
const content = [{ type: 'output_text', text: 'Once', annotations: [] }]
const output = [{ type: 'message', id: 'm', role: 'assistant', status: 'completed', content }]
const completed = { status: 'completed' }
const incomplete = (reason: string) => ({ status: 'incomplete', incomplete_details: { reason } })
const failed = (code: string) => ({ status: 'failed', error: { code, message: 'No.' } })

/** An agent whose first call gets this response. Later ones complete. */
function writer(first: { readonly status: string }, isStream: boolean) {
  const seen = { calls: 0 }
  const fetch = async () => {
    const response = { id: 'r', object: 'response', output, ...(++seen.calls === 1 ? first : completed) }
    const event = { type: `response.${response.status}`, response }
    return isStream ? new Response(`data: ${JSON.stringify(event)}\n\n`) : Response.json(response)
  }
  const client = new OpenAI({ apiKey: 'none', baseURL: 'http://127.0.0.1', maxRetries: 0, fetch })
  const agent = new Agent({ name: 'writer', model: new OpenAIResponsesModel(client as never, 'model') })
  const turn = async (runner: Pick<Runner, 'run'>) => {
    const result = await runner.run(agent, 'a story', { stream: isStream as true })
    await result.completed
    return result.finalOutput
  }
  return { seen, turn }
}

test.each([
  [incomplete('max_output_tokens'), false],
  [incomplete('content_filter'), false],
  [incomplete('max_output_tokens'), true],
  [failed('invalid_prompt'), false],
  [failed('invalid_prompt'), true],
])('%j is paid once, and fails as with the SDK alone (stream: %s)', async (response, isStream) => {
  const alone: unknown = await writer(response, isStream)
    .turn(new Runner())
    .catch((error: unknown) => error)
  const { name, message } = alone as Error
  await testWorkflow(async ({ althing }) => {
    const { seen, turn } = writer(response, isStream)
    const turns = althing.workflows.open('turn', (workflow) => turn(durable(workflow)))
    await expect(turns.run(null)).rejects.toMatchObject({ cause: { name, message } })
    expect(seen.calls).toBe(1)
  })
})

test.each(['server_error', 'rate_limit_exceeded'])(
  'a streamed response that fails with %s is retried',
  (code) =>
    testWorkflow(async ({ althing }) => {
      const { seen, turn } = writer(failed(code), true)
      const turns = althing.workflows.open('turn', (workflow) => turn(durable(workflow)))
      expect([await turns.run(null), seen.calls]).toEqual(['Once', 2])
    }),
)

test.each([false, true])(
  'a rate limit is retried without a replay of the function (stream: %s)',
  (isStream) =>
    testWorkflow(async ({ althing }) => {
      const seen = { calls: 0, passes: 0 }
      const model = modelOf(() => {
        if (++seen.calls === 1) throw Object.assign(new Error('slow down'), { status: 429 })
        return output as never
      })
      const turns = althing.workflows.open('turn', async (workflow) => {
        seen.passes += 1
        const agent = new Agent({ name: 'writer', model })
        const result = await durable(workflow).run(agent, 'a story', { stream: isStream as true })
        await result.completed
        return result.finalOutput
      })
      expect([await turns.run(null), seen]).toEqual(['Once', { calls: 2, passes: 1 }])
    }),
)
