// A scripted model and a mail service, so that the examples need no API key.
import { type Model, type ModelRequest, setTracingDisabled, Usage } from '@openai/agents'
import { assistantMessage, functionCall } from '@openai/agents/testing'

setTracingDisabled(true)

function replyTo({ input, handoffs: [handoff] }: ModelRequest) {
  const last = typeof input === 'string' ? undefined : input.at(-1)
  if (handoff !== undefined) return functionCall(handoff.toolName, {}, { callId: 'call-1' })
  if (last?.type === 'function_call_result' && last.name === 'mail')
    return assistantMessage('I have sent it.')
  return functionCall('mail', { to: 'ada@example.com' }, { callId: 'call-2' })
}

export const model: Model = {
  getResponse: async (request) => ({ usage: new Usage(), output: [replyTo(request)] }),
  async *getStreamedResponse() {
    for (const delta of ['Hello, ', 'Ada.']) yield { type: 'output_text_delta', delta }
    const usage = { inputTokens: 9, outputTokens: 2, totalTokens: 11 }
    yield { type: 'response_done', response: { id: '1', usage, output: [assistantMessage('Hello, Ada.')] } }
  },
}

export async function sendMail(to: string, _options?: { idempotencyKey: string }): Promise<string> {
  return `sent to ${to}`
}
