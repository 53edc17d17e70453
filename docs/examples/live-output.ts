import { open } from 'althing'

const althing = await open('memory:')
const greetings = althing.queues.open<string>('greetings')

greetings.process((job) =>
  althing.bus.live(`greeting/${job.id}`).produce(job, (output) => {
    for (const word of ['Hello, ', job.data, '!']) output.write(word)
  }),
)
const { id } = await greetings.add('Ada')

// In any process:
let text = ''
for await (const event of althing.bus.live(`greeting/${id}`).follow()) {
  if (event.type === 'reset') text = ''
  if (event.type === 'chunk') text += event.data
}
console.log(text) // Hello, Ada!
await althing.drain()
await althing.close()
