// A model that calls one tool once, a mail service and a payment provider, so that the example needs no API key.
import { type LanguageModel, simulateStreamingMiddleware, wrapLanguageModel } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'

const usage = {
  inputTokens: { total: 9, noCache: 9, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 4, text: 4, reasoning: 0 },
}

export function modelCalling(toolName: string, args: object): LanguageModel {
  const input = JSON.stringify(args)
  const scripted = new MockLanguageModelV4({
    async doGenerate({ prompt }) {
      const isSent = prompt.at(-1)?.role === 'tool'
      return {
        content: isSent
          ? [{ type: 'text', text: 'I have sent it.' }]
          : [{ type: 'tool-call', toolCallId: 'call-1', toolName, input }],
        finishReason: { unified: isSent ? 'stop' : 'tool-calls', raw: undefined },
        usage,
        warnings: [],
      }
    },
  })
  return wrapLanguageModel({ model: scripted, middleware: simulateStreamingMiddleware() })
}

export const model = modelCalling('mail', { to: 'ada@example.com', text: 'Hello' })

export const sendMail = async ({ to }: { to: string }, _options: { idempotencyKey: string }) =>
  `sent to ${to}`

const receipts = new Map<string, string>()
let onLostReply: () => void
let onBooking: (line: string) => void

export const provider = {
  lostReply: new Promise<void>((resolve) => (onLostReply = resolve)),
  booking: new Promise<string>((resolve) => (onBooking = resolve)),
}

/** Pays at the first request, but that reply is lost. */
export async function payBack(_order: string, { idempotencyKey }: { idempotencyKey: string }) {
  const receipt = receipts.get(idempotencyKey)
  if (receipt !== undefined) return receipt
  receipts.set(idempotencyKey, `receipt ${receipts.size + 1}`)
  onLostReply()
  throw new Error('socket hang up')
}

export const book = async (order: string, receipt: string) => onBooking(`order ${order}: ${receipt}`)
