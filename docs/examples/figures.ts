import { count, open } from 'althing'

const althing = await open('memory:', { traces: { service: 'shop' } }) // your cluster

const order = (country: string, euros: number): void => {
  count('orders', 1, { country })
  count('euros', euros)
}

order('de', 19.9)
order('fr', 5)
console.log('two orders, 24.9 euros')
await althing.close()
