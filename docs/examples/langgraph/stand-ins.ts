// A scripted model and a mail service, so that the examples need no API key.
import { AIMessage, type BaseMessage } from '@langchain/core/messages'

export const model = {
  async invoke(messages: readonly BaseMessage[]): Promise<AIMessage> {
    if (messages.at(-1)?.type === 'tool') return new AIMessage('I have sent it.')
    const call = { id: `call-${messages.length}`, name: 'mail', args: { to: 'ada@example.com' } }
    return new AIMessage({ content: '', tool_calls: [call] })
  },
}

export async function sendMail(to: string, _options?: { idempotencyKey: string }): Promise<string> {
  return `sent to ${to}`
}
