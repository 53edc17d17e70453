import assert from 'node:assert/strict'
import { open } from 'althing'
import type { Sim } from 'althing/testing/simulate'
import { providerMailsPerMinute, runMailer, signUpsOf } from './mailer.ts'

export const signUps = Array.from({ length: 22 }, (_, i) => ({
  data: { address: `user${i + 1}@example.com` },
}))

/** A rush of sign-ups stays below the provider's limit, and everybody gets one mail. */
export async function providerNeverBlocks(sim: Sim, isMended: boolean): Promise<void> {
  const url = 'althing://store:7400'
  const requestsAtMs: number[] = []
  const addressByKey = new Map<string | null, string>()
  sim.serve('mail.example', async (request) => {
    const address = await request.text()
    addressByKey.set(request.headers.get('idempotency-key'), address)
    requestsAtMs.push(sim.elapsedMs)
    const count = requestsAtMs.filter((atMs) => atMs > sim.elapsedMs - 60_000).length
    console.log(`mail ${count} of this minute goes to ${address}`)
    assert(count <= providerMailsPerMinute, `${count} mails in a minute: the provider blocks the account`)
    return new Response('sent')
  })
  sim.start('mailer', async () => runMailer(await open(url), { isMended }))

  await sim.run('site', async () => signUpsOf(await open(url)).publishMany(signUps))

  await sim.until(() => new Set(addressByKey.values()).size === signUps.length, '8m')
  assert.equal(addressByKey.size, signUps.length)
}
