import { parseArgs } from 'node:util'
import { checkPrograms } from './check-programs.ts'

const { values } = parseArgs({
  options: {
    programs: { type: 'string', default: '2000' },
    seed: { type: 'string', default: '1' },
    'each-point': { type: 'boolean', default: false },
  },
})
const count = Number(values.programs)
let shown = 0
await checkPrograms(
  Number(values.seed),
  count,
  values['each-point'] ? 'each' : 'one',
  ({ programs, faults, differences }) => {
    for (; shown < differences.length; shown++) console.error(differences[shown])
    if (programs % 50 === 0 || programs === count)
      console.log(`${programs} programs, ${faults} faults, ${shown} differences`)
  },
)
process.exit(shown === 0 ? 0 : 1)
