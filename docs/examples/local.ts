import { open } from 'althing'

const first = await open('file:./data/greetings') // `memory:` keeps nothing
await first.store.put('greeting', { text: 'hello' })
await first.close()

const second = await open('file:./data/greetings')
console.log((await second.store.get('greeting'))?.value) // { text: 'hello' }
await second.close()
