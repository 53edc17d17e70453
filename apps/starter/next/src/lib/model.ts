import { setTimeout as sleep } from 'node:timers/promises'
import { createOpenAICompatible, type OpenAICompatibleProvider } from '@ai-sdk/openai-compatible'
import { setting } from './setting.ts'

/** Return any model of the AI SDK here. */
export function chooseModel(): ReturnType<OpenAICompatibleProvider> {
  const { MODEL_URL: baseURL, MODEL_API_KEY: apiKey } = process.env
  if (baseURL) return createOpenAICompatible({ name: 'model', baseURL, apiKey })(setting('MODEL'))
  return createOpenAICompatible({ name: 'model', baseURL: 'http://127.0.0.1', fetch: scripted })('scripted')
}

/** A stand-in for a model's server, so that the application runs without an API key. */
function scripted(_url: unknown, request?: RequestInit): Promise<Response> {
  const { messages } = JSON.parse(request?.body as string) as {
    messages: { role: string; content: string }[]
  }
  const { role, content = '' } = messages.at(-1) ?? {}
  const [, text] = /^remind me (.+)/i.exec(content) ?? []
  const reply =
    role === 'tool'
      ? `${content} Reload this page in ten seconds to see it.`
      : `You said "${content}". I am a scripted model: set MODEL_URL and MODEL to use a real one. Try "remind me to stretch".`
  const call = { name: 'remind', arguments: JSON.stringify({ text, seconds: 10 }) }
  const deltas: object[] = text
    ? [{ tool_calls: [{ index: 0, id: crypto.randomUUID(), type: 'function', function: call }] }]
    : reply.split(/(?<= )/).map((word) => ({ content: word }))
  const stream = new ReadableStream<string>({
    async pull(controller) {
      const delta = await sleep(100, deltas.shift())
      const choice = delta ? { delta } : { delta: {}, finish_reason: text ? 'tool_calls' : 'stop' }
      controller.enqueue(`data: ${JSON.stringify({ choices: [choice] })}\n\n`)
      if (!delta) controller.close()
    },
  })
  return Promise.resolve(new Response(stream.pipeThrough(new TextEncoderStream())))
}
