import { lastAssistantMessageIsCompleteWithApprovalResponses, type UIMessage } from 'ai'
import type { Browser } from './browser.ts'

export function useConversation({ useChat, fetch }: Browser, id: string, messages: UIMessage[]) {
  const chat = useChat({
    id,
    messages,
    resume: true,
    sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
  })
  const stop = () => fetch(`/api/chat/${id}/stream`, { method: 'DELETE' })
  return { chat, stop }
}
