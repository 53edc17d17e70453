/** A folder serves one process. Several instances share a server, such as postgres://USER:PASSWORD@HOST/DATABASE */
export const althingUrl = process.env.ALTHING_URL || 'file:./data/store'

/** In a container, set HOST=0.0.0.0. */
export const host = process.env.HOST || '127.0.0.1'

export const port = Number(process.env.PORT || 3000)
