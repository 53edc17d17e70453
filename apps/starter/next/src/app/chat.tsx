'use client'
import { useChat } from '@ai-sdk/react'
import { APICallError, type UIMessage } from 'ai'
import { useEffect, useState } from 'react'

export function Chat({ id, messages }: { id: string; messages: UIMessage[] }) {
  const [text, setText] = useState('')
  // A response ends with its invocation, but the answer goes on. So the page resumes it, from any instance.
  const [cuts, setCuts] = useState(0)
  const cutOff = () => setCuts((count) => count + 1)
  const chat = useChat({
    id,
    messages,
    resume: true,
    // A question that has not arrived keeps its error.
    onError(error) {
      if (isCut(error) && chat.messages.at(-1)?.role === 'assistant') cutOff()
    },
    onFinish: ({ finishReason, isAbort, isError }) => finishReason || isAbort || isError || cutOff(),
  })
  const { resumeStream, status, error } = chat
  useEffect(() => {
    const timer = cuts > 0 ? setTimeout(() => void resumeStream(), 1000) : undefined
    return () => clearTimeout(timer)
  }, [cuts, resumeStream])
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
      {error && (
        <p role="alert">{isCut(error) && last?.role === 'assistant' ? 'Reconnecting…' : error.message}</p>
      )}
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

/** `fetch` reports a lost connection as a `TypeError`. A failed turn or a refused message is no reason to resume. */
function isCut(error: Error): boolean {
  if (APICallError.isInstance(error)) return error.isRetryable && error.url.endsWith('/stream')
  return error instanceof TypeError || error.message.endsWith('resume the stream')
}
