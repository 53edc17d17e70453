import { readFileSync } from 'node:fs'
import { inDeploy, present } from './deployment.ts'

const lines = readFileSync(inDeploy('Dockerfile'), 'utf8').replaceAll('\\\n', '').split('\n')
const lastStage = lines.slice(lines.findLastIndex((line) => line.startsWith('FROM ')))

/** The argument of an instruction in the Dockerfile's last stage. */
function instruction(start: string): string {
  return present(
    lastStage.findLast((line) => line.startsWith(start)),
    start,
  )
    .slice(start.length)
    .trim()
}

/** Only this form runs without a shell. */
const listIn = (text: string): string[] => JSON.parse(text.slice(text.indexOf('['))) as string[]

/** What the image of the Dockerfile says of itself. */
export const image = {
  entrypoint: listIn(instruction('ENTRYPOINT')),
  command: listIn(instruction('CMD')),
  healthCheck: listIn(instruction('HEALTHCHECK')),
  stopSignal: instruction('STOPSIGNAL') as NodeJS.Signals,
  user: instruction('USER'),
  volume: instruction('VOLUME'),
  env: { ALTHING_URL: instruction('ENV ALTHING_URL=') },
}
