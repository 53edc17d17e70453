// A hotel's bookings. A cache answers who has a room, and a lock lets one process at a time book it.
import type { Althing } from 'althing'

/** `GET /ROOM` names the guest. `PUT /ROOM` books it for the guest in the body: 201, or 409 if another has it. */
export function createBooking({ store, locks, caches }: Althing, { isMended = false } = {}) {
  const load = async (room: string) => ((await store.get(`guests/${room}`))?.value ?? null) as string | null
  const guests = caches.open<string | null>('guests', { ttl: '5m', load })

  const book = (room: string, guest: string) =>
    locks.with(`rooms/${room}`, { ttl: '5s' }, async (lock) => {
      // THE BUG: the check asks the cache. If a booking stops before `guests.delete`, the cache still says "free".
      const holder = isMended ? await load(room) : await guests.get(room)
      if (holder !== null && holder !== guest) return false
      await lock.txn(store.transaction().thenPut(`guests/${room}`, guest))
      await confirm(room, guest)
      await guests.delete(room)
      return true
    })

  return async (request: Request): Promise<Response> => {
    const room = new URL(request.url).pathname.slice(1)
    if (request.method === 'GET') return Response.json(await guests.get(room))
    return new Response(null, { status: (await book(room, await request.text())) ? 201 : 409 })
  }
}

async function confirm(room: string, guest: string): Promise<void> {
  const response = await fetch('https://mail.example/send', {
    method: 'POST',
    headers: { 'idempotency-key': `${room}-${guest}` },
    body: JSON.stringify({ room, guest }),
    signal: AbortSignal.timeout(3_000),
  })
  if (!response.ok) throw new Error(`the provider answered ${response.status}`)
}
