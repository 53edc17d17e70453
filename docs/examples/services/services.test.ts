// For each service: an ordinary test that misses the bug, the report that finds it, and the mended version.
import { open } from 'althing'
import { type Sim, SimulationFailure, simulate } from 'althing/testing/simulate'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { createBooking } from './booking.ts'
import { guests, roomsHaveOneGuest } from './booking-scenario.ts'
import { createCheckout } from './checkout.ts'
import { customersPayOnce, orders } from './checkout-scenario.ts'
import { providerMailsPerMinute, runMailer, signUpsOf } from './mailer.ts'
import { providerNeverBlocks, signUps } from './mailer-scenario.ts'
import { createPayments, paidCents } from './payments.ts'

afterEach(() => {
  vi.restoreAllMocks()
})

function stubFetch(handler: (request: Request) => Promise<Response> = async () => new Response('sent')) {
  vi.spyOn(console, 'log').mockImplementation(() => {})
  return vi.spyOn(globalThis, 'fetch').mockImplementation((url, init) => handler(new Request(url, init)))
}

type Versioned = (sim: Sim, isMended: boolean) => Promise<void>

async function expectFoundAndMended(scenario: Versioned, check: RegExp, lastNote: RegExp) {
  const failure = await simulate((sim) => scenario(sim, false), { seeds: 100 }).catch(
    (error: unknown) => error,
  )
  if (!(failure instanceof SimulationFailure)) throw new Error('the bug was not found', { cause: failure })
  expectReport(failure.message, check, lastNote)
  await simulate((sim) => scenario(sim, true), { seeds: failure.seed + 4 })
}

/** A report fits a terminal of 24 lines. It names the check, one or two faults, the last notes and the replay. */
function expectReport(report: string, check: RegExp, lastNote: RegExp) {
  const lines = report.split('\n')
  expect(lines.length).toBeLessThanOrEqual(24)
  expect(Math.max(...lines.map(({ length }) => length))).toBeLessThanOrEqual(120)
  const head = [
    /^seed \d+ fails in /,
    check,
    /^$/,
    /^Faults \([12]\b/,
    /^ +[\d.]+ s {2}.*(crashes|pauses|cut off|fails|lost|late)/,
  ]
  const tail = [lastNote, /^$/, /^Replay: ALTHING_SEED=\d+:\S+ /]
  expect(lines.slice(0, head.length)).toEqual(head.map((line) => expect.stringMatching(line)))
  expect(lines.slice(-tail.length)).toEqual(tail.map((line) => expect.stringMatching(line)))
}

describe('checkout', () => {
  test('an ordinary test passes in spite of the bug, even with double clicks', async () => {
    await using althing = await open('memory:')
    stubFetch(createPayments(althing))
    const checkout = createCheckout(althing)

    const clicks = [...orders, ...orders].map((order) =>
      checkout(new Request('http://shop/orders', { method: 'POST', body: JSON.stringify(order) })),
    )

    expect((await Promise.all(clicks)).map(({ status }) => status)).toEqual([
      201, 402, 201, 201, 201, 402, 201, 201,
    ])
    expect(await paidCents(althing, 'order-1')).toBe(4_900)
    expect(await paidCents(althing, 'order-2')).toBe(0)
    expect((await althing.store.get('buyers/lamp'))?.value).toEqual(['order-1'])
  })

  test('simulate finds the double charge, and the mended version passes the same seeds', {
    tags: 'long',
  }, async () => {
    const check = /the customer paid \d+ cents for order-\d, but owed [1-9]\d+$/
    await expectFoundAndMended(
      customersPayOnce,
      check,
      /payments: charges \d+ cents for order-\d under the key/,
    )
  })
})

describe('booking', () => {
  test('an ordinary test passes in spite of the bug, even if two guests book at once', async () => {
    await using althing = await open('memory:')
    const mails = stubFetch()
    const booking = createBooking(althing)
    const guestOfRoom = async () => (await booking(new Request('http://hotel/101'))).json()
    expect(await guestOfRoom()).toBeNull()

    const tries = guests.map((body) => booking(new Request('http://hotel/101', { method: 'PUT', body })))

    const statuses = (await Promise.all(tries)).map(({ status }) => status)
    expect(statuses.toSorted((a, b) => a - b)).toEqual([201, 409])
    expect(await guestOfRoom()).toBe(guests[statuses.indexOf(201)])
    expect(mails).toHaveBeenCalledOnce()
  })

  test('simulate finds the double booking, and the mended version passes the same seeds', async () => {
    const check = /room \d+ is confirmed to both \w+ and \w+$/
    await expectFoundAndMended(roomsHaveOneGuest, check, /mail.example: confirms room/)
  })
})

describe('mailer', () => {
  test('an ordinary test passes in spite of the bug: a rush of sign-ups is held back', async () => {
    await using althing = await open('memory:')
    const mails = stubFetch()
    const stop = new AbortController()
    const mailer = runMailer(althing, { signal: stop.signal })

    await signUpsOf(althing).publishMany(signUps)

    await expect.poll(async () => (await signUpsOf(althing).lag('mailer')).total).toBe(0)
    await expect.poll(() => mails.mock.calls.length).toBeGreaterThanOrEqual(8)
    expect(mails.mock.calls.length).toBeLessThanOrEqual(providerMailsPerMinute)
    stop.abort()
    await mailer
  })

  test('simulate finds the burst after a restart, and the mended version passes the same seeds', {
    tags: 'long',
  }, async () => {
    const check = /21 mails in a minute: the provider blocks the account$/
    await expectFoundAndMended(providerNeverBlocks, check, /mail 21 of this minute/)
  })
})
