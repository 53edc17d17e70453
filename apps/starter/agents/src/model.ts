import { createOpenAICompatible } from '@ai-sdk/openai-compatible'
import { type ModelMessage, streamText } from 'ai'
import { startScriptedModel } from './scripted-model.ts'

const { MODEL_URL, MODEL, MODEL_API_KEY } = process.env
if (MODEL_URL && !MODEL) throw new Error('MODEL_URL is set, so MODEL must name one of its models')
const baseURL = MODEL_URL || (await startScriptedModel()).url
const model = createOpenAICompatible({ name: 'model', baseURL, apiKey: MODEL_API_KEY })(MODEL || 'scripted')

/** Yields the answer as it arrives. Throws if the model fails, takes five minutes, or stops halfway. */
export async function* askModel(messages: ModelMessage[], abortSignal: AbortSignal): AsyncGenerator<string> {
  const system = 'You are a helpful assistant. Answer in plain text.'
  // Errors are thrown below, so `ai` need not log them.
  const { fullStream } = streamText({ model, system, messages, abortSignal, timeout: 300_000, onError() {} })
  for await (const part of fullStream) {
    if (part.type === 'text-delta') yield part.text
    if (part.type === 'error') throw part.error
    if (part.type === 'abort') throw new Error('the model call was aborted or timed out')
  }
}
