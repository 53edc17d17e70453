import { open } from 'althing'

const althing = await open('memory:')

const cart = althing.workflows.open('cart', async (workflow) => {
  const items: string[] = []
  for (;;) {
    const next = await workflow.race({
      added: workflow.waitFor<string>('add'),
      paid: workflow.waitFor('pay'),
    })
    if (next.name === 'paid') return await workflow.step('ship', () => `shipped ${items.join(' and ')}`)
    items.push(next.value)
    workflow.setState(items)
  }
})

await cart.signalWithStart('ada', 'add', 'a lamp')
await cart.signal('ada', 'add', 'a vase')
await cart.signal('ada', 'pay')
console.log(await cart.result('ada')) // shipped a lamp and a vase
await althing.close()
