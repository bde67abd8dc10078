import { Status } from '../../kit/status.js'
import { html } from '../../vendor/preact.js'

const words = { ready: 'Ready', away: 'Away', blocked: 'Blocked', 'wrong-address': 'Wrong address', failing: 'Failing' }

/** isReady reports whether the HSMs of a machine can work. @param {AWS.Machine} machine */
export const isReady = ({ State, Fault }) => State === 'ready' && !Fault

/** MachineState shows the fault of a machine, or else its state. @param {{ of: AWS.Machine }} props */
export const MachineState = ({ of }) => html`<${Status} is=${isReady(of) ? 'well' : 'broken'}>${words[of.Fault?.Code ?? of.State]}<//>`
