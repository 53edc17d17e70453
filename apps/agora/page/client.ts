// The build puts this and all that it needs into `client.js`, which a browser can load.
export { SessionSocket } from 'althing/client'
