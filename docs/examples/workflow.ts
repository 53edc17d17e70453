import { open } from 'althing'

const althing = await open('memory:')

const cart = althing.workflows.saga('cart', async (saga) => {
  const items: string[] = []
  for (;;) {
    const next = await saga.race({ added: saga.waitFor<string>('add'), paid: saga.waitFor('pay') })
    if (next.name === 'paid') return await saga.step('ship', () => `shipped ${items.join(' and ')}`)
    items.push(next.value)
    saga.setState(items)
  }
})

await cart.signalWithStart('ada', 'add', 'a lamp')
await cart.signal('ada', 'add', 'a vase')
await cart.signal('ada', 'pay')
console.log(await cart.result('ada')) // shipped a lamp and a vase
await althing.close()
