import assert from 'node:assert/strict'
import { open } from 'althing'
import type { Sim } from 'althing/testing/simulate'
import { createBooking } from './booking.ts'
import { statusOf } from './patient-client.ts'

export const guests = ['ada', 'bob']

/** Two guests want each room at once. Exactly one of them gets it. */
export async function roomsHaveOneGuest(sim: Sim, isMended: boolean): Promise<void> {
  const confirmed = new Map<string, string>()
  sim.serve('mail.example', async (request) => {
    const { room, guest } = (await request.json()) as { room: string; guest: string }
    const first = confirmed.get(room) ?? guest
    console.log(`confirms room ${room} to ${guest}`)
    assert(first === guest, `room ${room} is confirmed to both ${first} and ${guest}`)
    confirmed.set(room, guest)
    return new Response('sent')
  })
  const main = async () => createBooking(await open('althing://store:7400'), { isMended })
  sim.start('hotel-a', main, { host: 'hotel' })
  sim.start('hotel-b', main, { host: 'hotel' })

  for (let room = 101; room <= 110; room++) {
    const book = (guest: string) => statusOf(`http://hotel/${room}`, { method: 'PUT', body: guest })
    const statuses = await Promise.all(guests.map(book))
    assert.deepEqual(
      guests.filter((_, i) => statuses[i] === 201),
      [confirmed.get(String(room))],
    )
  }
  // A late mail may still be on its way.
  await sim.heal('12s')
}
