import assert from 'node:assert'
import { open } from 'althing'
import { testWorkflow } from 'althing/testing/workflows'
import type { WorkflowContext } from 'althing/workflows'

const althing = await open('memory:')

const carts = althing.workflows.open('cart', async (workflow) => {
  const items: string[] = []
  let isPaid = false
  workflow.onUpdate<string>('add', (item) => items.push(item), { validate: () => !isPaid })
  workflow.onSignal('paid', () => (isPaid = true))
  await workflow.until('paid', () => isPaid, { timeout: '7d' })
  workflow.setTags(['phase:packing'])
  await workflow.waitFor('packed')
  return items
})

await carts.start(null, { id: 'ada' })
const count = await carts.update('ada', 'add', 'a lamp') // 1

assert.equal(count, 1)
await carts.signal('ada', 'paid')
await assert.rejects(carts.update('ada', 'add', 'a vase'), { code: 'failed' })
const { runs: packing } = await althing.workflows.search({ tags: ['phase:packing'] })
assert.equal(packing.length, 1)

await carts.restart('ada') // the run gets 'add' and 'paid' again
await carts.signal('ada', 'packed')
assert.deepEqual(await carts.result('ada'), ['a lamp'])
await althing.close()

await testWorkflow(async ({ althing, sleep }) => {
  const admins = new Set<string>()
  const visits = althing.workflows.open('visit', async (workflow, user: string) => {
    workflow.defer('revoke', () => admins.delete(user))
    await workflow.step('grant', () => void admins.add(user))
    await workflow.waitFor('done')
  })
  await visits.start('ada', { timeout: '1h' })
  await sleep('1m')
  assert.equal(admins.size, 1)
  await sleep('1h')
  assert.equal(admins.size, 0)
})

await testWorkflow(async ({ althing, sleep }) => {
  const hotel = { charge: (cents: number, _key: string) => cents }
  const bookingAt = (centsEach: number) => async (workflow: WorkflowContext, nights: number) => {
    const cents = nights * centsEach
    await workflow.step('charge', ({ key }) => hotel.charge(cents, key), { args: { cents } })
    await workflow.waitFor('arrived')
    return cents
  }
  const [bookAtOldPrice, book] = [bookingAt(100), bookingAt(150)]
  let bookings = althing.workflows.open('booking', bookAtOldPrice)
  await bookings.start(2, { id: '1' })
  await sleep('1m')
  await bookings.close()

  bookings = althing.workflows.open('booking', book)
  await bookings.signal('1', 'arrived')
  await sleep('1m')
  assert.match(
    (await bookings.status('1')).parked ?? '',
    /cents in the args of step "charge" from 200 to 300/,
  )
  await bookings.close()

  bookings = althing.workflows.open('booking', book, { version: 2, earlier: { 1: bookAtOldPrice } })
  await sleep('2m')
  await bookings.signalWithStart('2', 'arrived', null, { input: 2 })
  assert.deepEqual([await bookings.result('1'), await bookings.result('2')], [200, 300])
})
