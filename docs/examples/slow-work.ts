import { open } from 'althing'

const althing = await open('memory:')
const callModel = async (prompt: string, _signal: AbortSignal) => ({ text: `Re: ${prompt}`, tokens: 1_250 })

const budget = althing.resilience.budget('model', { tokens: 90_000, requests: 500, every: '1m' })
const prompts = althing.queues.open<string, string>('prompts')

prompts.process((job) =>
  budget.run({ tokens: 4_000, during: job }, async (call) => {
    const answer = await callModel(job.data, job.signal)
    call.used(answer.tokens)
    return answer.text
  }),
)

console.log(await (await prompts.add('Hello', { key: 'ada' })).result())
console.log(await althing.drain({ grace: '2m' }))
await althing.close()
