// A local stand-in for a model. It speaks OpenAI's streaming protocol, so the service needs no API key.
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'

export interface ChatRequest {
  readonly model: string
  readonly messages: readonly { readonly role: string; readonly content: string }[]
}

async function* echo({ messages }: ChatRequest): AsyncGenerator<string> {
  const count = messages.filter(({ role }) => role === 'user').length
  const text = `Question ${count} was "${messages.at(-1)?.content}". I am a scripted model: set MODEL_URL and MODEL to use a real one. Reload this page while I answer, and you will not miss a word.`
  for (const word of text.split(/(?<= )/)) yield await sleep(100, word)
}

export async function startScriptedModel(script = echo) {
  async function answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const send = (choice: object) => response.write(`data: ${JSON.stringify({ choices: [choice] })}\n\n`)
    response.setHeader('content-type', 'text/event-stream')
    for await (const content of script((await json(request)) as ChatRequest)) {
      if (response.closed) return
      send({ delta: { content } })
    }
    send({ delta: {}, finish_reason: 'stop' })
    response.end('data: [DONE]\n\n')
  }
  const server = createServer(
    (request, response) => void answer(request, response).catch(() => response.destroy()),
  )
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1` }
}
