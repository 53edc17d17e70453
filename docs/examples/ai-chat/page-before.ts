import { lastAssistantMessageIsCompleteWithApprovalResponses, type UIMessage } from 'ai'
import type { Browser } from './browser.ts'

export function useConversation({ useChat }: Browser, id: string, messages: UIMessage[]) {
  const chat = useChat({
    id,
    messages,
    sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
  })
  const stop = () => chat.stop()
  return { chat, stop }
}
