'use client'
import { useChat } from '@ai-sdk/react'
import { APICallError, DefaultChatTransport, type UIMessage } from 'ai'
import { useEffect, useRef, useState } from 'react'

export function Chat({ id, messages }: { id: string; messages: UIMessage[] }) {
  const [text, setText] = useState('')
  const { chat, isReconnecting, isRetrying } = useResumingChat(id, messages)
  const { status, error } = chat
  const last = chat.messages.at(-1)
  const stop = () => fetch(`/api/chat/${id}/stream?message=${last?.id}`, { method: 'DELETE' })

  return (
    <section data-status={status}>
      {chat.messages.map((message) => (
        <p key={message.id} data-role={message.role} style={{ whiteSpace: 'pre-wrap' }}>
          <b>{message.role === 'user' ? 'You' : 'Assistant'}: </b>
          {message.parts.map((part) => (part.type === 'text' ? part.text : '')).join('')}
        </p>
      ))}
      {error && <p role="alert">{isReconnecting ? 'Reconnecting…' : error.message}</p>}
      {isRetrying && <output>The model is not answering. Trying again…</output>}
      <form
        onSubmit={(event) => {
          event.preventDefault()
          void chat.sendMessage({ text })
          setText('')
        }}
      >
        <input aria-label="Message" value={text} onChange={(event) => setText(event.target.value)} />
        <button type="submit" disabled={text.trim() === ''}>
          Send
        </button>
        <button type="button" onClick={() => void stop()}>
          Stop
        </button>
      </form>
    </section>
  )
}

function useResumingChat(id: string, messages: UIMessage[]) {
  // A response ends with its invocation, but the answer goes on. So the page resumes it, from any instance.
  const [cuts, setCuts] = useState(0)
  const cutOff = () => setCuts((count) => count + 1)
  // False from sending a question until the server has accepted it. Its answer may begin much later.
  const hasArrived = useRef(true)
  const [transport] = useState(
    () =>
      new DefaultChatTransport({
        async fetch(url, init) {
          if (init?.method !== 'POST') return await fetch(url, init)
          hasArrived.current = false
          const response = await fetch(url, init)
          hasArrived.current = response.ok
          return response
        },
      }),
  )
  // The answer that waits for the model, and how far it had got.
  const [retrying, setRetrying] = useState<string>()
  const chat = useChat({
    id,
    messages,
    transport,
    resume: true,
    onData({ type }) {
      if (type === 'data-retry') setRetrying(progressOf(chat.messages))
    },
    // A question that has not arrived keeps its error.
    onError(error) {
      if (isCut(error) && hasArrived.current) cutOff()
    },
    onFinish: ({ finishReason, isAbort, isError }) => finishReason || isAbort || isError || cutOff(),
  })
  const { resumeStream, status, error } = chat
  useEffect(() => {
    const timer = cuts > 0 ? setTimeout(() => void resumeStream(), 1000) : undefined
    return () => clearTimeout(timer)
  }, [cuts, resumeStream])
  const isReconnecting = error !== undefined && isCut(error) && hasArrived.current
  const isRetrying = status !== 'ready' && !error && retrying === progressOf(chat.messages)
  return { chat, isReconnecting, isRetrying }
}

/** Changes with each question, and with each word of its answer. */
function progressOf(messages: UIMessage[]): string {
  const last = messages.at(-1)
  const question = messages.findLast(({ role }) => role === 'user')
  return JSON.stringify([question?.id, last?.role === 'assistant' ? last.parts : []])
}

/** `fetch` reports a lost connection as a `TypeError`. A failed turn or a refused message is no reason to resume. */
function isCut(error: Error): boolean {
  if (APICallError.isInstance(error)) return error.isRetryable && error.url.endsWith('/stream')
  return error instanceof TypeError || error.message.endsWith('resume the stream')
}
