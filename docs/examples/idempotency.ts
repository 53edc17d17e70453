import { open } from 'althing'

const althing = await open('memory:')
let payments = 0

const pay = (key: string, euros: number) =>
  althing.transactions.once('pay', { key, caller: 'ada', request: euros }, () => ++payments)

console.log(await Promise.all([pay('order-7', 20), pay('order-7', 20)])) // [ 1, 1 ]
await althing.close()
