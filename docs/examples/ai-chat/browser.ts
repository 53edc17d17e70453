// Stands in for a browser with `useChat` of @ai-sdk/react. It has the same client beneath, and calls the route directly.
import { AbstractChat, type ChatInit, type ChatState, DefaultChatTransport, type UIMessage } from 'ai'

class Chat extends AbstractChat<UIMessage> {}

export function browserOf(route: (request: Request) => Promise<Response>) {
  const fetch = (path: string | URL | Request, init?: RequestInit) =>
    route(new Request(new URL(path as string, 'http://127.0.0.1'), init))

  function useChat({ resume, messages = [], ...init }: ChatInit<UIMessage> & { resume?: boolean }) {
    const state: ChatState<UIMessage> = {
      status: 'ready',
      error: undefined,
      messages,
      snapshot: structuredClone,
      pushMessage: (message) => void state.messages.push(message),
      popMessage: () => void state.messages.pop(),
      replaceMessage: (at, message) => void (state.messages[at] = message),
    }
    const chat = new Chat({ ...init, state, transport: new DefaultChatTransport({ fetch }) })
    if (resume) void chat.resumeStream()
    return chat as AbstractChat<UIMessage>
  }
  return { fetch, useChat }
}

export type Browser = ReturnType<typeof browserOf>
