'use client'
import { useChat } from '@ai-sdk/react'
import { DefaultChatTransport, type UIMessage } from 'ai'
import { useEffect, useState } from 'react'

const transport = new DefaultChatTransport({
  async fetch(url, request) {
    const response = await fetch(url, request)
    // The platform answers so when an instance dies or times out.
    if (response.status >= 502) throw new TypeError(`fetch failed with status ${response.status}`)
    return response
  },
})

export function Chat({ id, messages }: { id: string; messages: UIMessage[] }) {
  const [text, setText] = useState('')
  // A response ends with its invocation, but the answer goes on. So the page resumes it, from any instance.
  const [cuts, setCuts] = useState(0)
  const cutOff = () => setCuts((count) => count + 1)
  const chat = useChat({
    id,
    messages,
    transport,
    resume: true,
    onError: (error) => isCut(error) && cutOff(),
    onFinish: ({ finishReason, isAbort, isError }) => finishReason || isAbort || isError || cutOff(),
  })
  const { resumeStream, status, error } = chat
  useEffect(() => {
    const timer = cuts > 0 ? setTimeout(() => void resumeStream(), 1000) : undefined
    return () => clearTimeout(timer)
  }, [cuts, resumeStream])

  return (
    <section data-status={status}>
      {chat.messages.map((message) => (
        <p key={message.id} data-role={message.role} style={{ whiteSpace: 'pre-wrap' }}>
          <b>{message.role === 'user' ? 'You' : 'Assistant'}: </b>
          {message.parts.map((part) => (part.type === 'text' ? part.text : '')).join('')}
        </p>
      ))}
      {error && <p role="alert">{isCut(error) ? 'Reconnecting…' : error.message}</p>}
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
        <button type="button" onClick={() => void fetch(`/api/chat/${id}/stream`, { method: 'DELETE' })}>
          Stop
        </button>
      </form>
    </section>
  )
}

/** `fetch` reports a lost connection as a `TypeError`. Other errors come from the turn or the server. */
function isCut(error: Error): boolean {
  return error instanceof TypeError
}
