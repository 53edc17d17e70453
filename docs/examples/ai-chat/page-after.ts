import { APICallError, lastAssistantMessageIsCompleteWithApprovalResponses, type UIMessage } from 'ai'
import type { Browser } from './browser.ts'

export function useConversation({ useChat, fetch }: Browser, id: string, messages: UIMessage[]) {
  const chat = useChat({
    id,
    messages,
    resume: true,
    sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
    onError(error) {
      if (isCut(error) && chat.messages.at(-1)?.role === 'assistant')
        setTimeout(() => void chat.resumeStream(), 1_000)
    },
  })
  const stop = () => fetch(`/api/chat/${id}/stream?message=${chat.messages.at(-1)?.id}`, { method: 'DELETE' })
  return { chat, stop }
}

function isCut(error: Error): boolean {
  if (APICallError.isInstance(error)) return error.isRetryable && error.url.endsWith('/stream')
  return error instanceof TypeError || error.message.endsWith('resume the stream')
}
