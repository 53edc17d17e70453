/** Prints "hello, ada", the result of a job on the store of its argument. It must end by itself. */
export const jobProgram = `import { open } from 'althing'
open(process.argv[2]).then(async (althing) => {
  const greetings = althing.queues.open('greetings')
  greetings.process(({ data }) => 'hello, ' + data.name)
  console.log(await (await greetings.add({ name: 'ada' })).result())
  await althing.close()
})
`
