import { AbstractChat, type ChatInit, type ChatState, DefaultChatTransport, type UIMessage } from 'ai'

export type Route = (request: Request) => Promise<Response>

/** What `useChat` does, without React. Its requests go straight to the route. */
export class ChatPage extends AbstractChat<UIMessage> {
  constructor(route: Route, { messages = [], ...init }: ChatInit<UIMessage> = {}) {
    const fetch = (url: string | URL | Request, options?: RequestInit) => route(new Request(url, options))
    const transport = new DefaultChatTransport({ api: 'http://127.0.0.1/api/chat', fetch })
    const state: ChatState<UIMessage> = {
      status: 'ready',
      error: undefined,
      messages: structuredClone(messages),
      snapshot: structuredClone,
      pushMessage: (message) => void (state.messages = [...state.messages, structuredClone(message)]),
      popMessage: () => void (state.messages = state.messages.slice(0, -1)),
      replaceMessage: (at, message) =>
        void (state.messages = state.messages.with(at, structuredClone(message))),
    }
    super({ id: 'chat-1', ...init, state, transport })
  }
}
