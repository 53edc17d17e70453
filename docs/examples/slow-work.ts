import { open } from 'althing'
import { retryAfter } from 'althing/messaging'

const althing = await open('memory:', { compatibility: '0.7' })
const callModel = async (prompt: string, _signal: AbortSignal) =>
  Response.json({ text: `Re: ${prompt}`, tokens: 1_250 })

const budget = althing.resilience.limit('model', { calls: 90_000, every: '1m', shared: true })
const prompts = althing.queues.open<string, string>('prompts')

prompts.process(async (job) => {
  const reservation = await budget.reserve(4_000)
  if (reservation.waitMs > 0) throw retryAfter(reservation.waitMs, 'over budget', { counts: false })

  const response = await callModel(job.data, job.signal)
  if (response.status === 429) {
    await reservation.settle(0)
    throw retryAfter(response.headers, 'rate limited', { counts: false, hold: 'queue' })
  }
  const answer = (await response.json()) as { text: string; tokens: number }
  await reservation.settle(answer.tokens)
  return answer.text
})

console.log(await (await prompts.add('Hello')).result())
console.log(await althing.drain({ grace: '2m' }))
await althing.close()
