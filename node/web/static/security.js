// The page for sign-in and security: adds passkeys, and prints recovery codes.

import { call } from "./api.js";
import { component } from "./dom.js";
import { keeperOf } from "./form_keeper.js";
import { bytes, encoded, WithPasskey } from "./passkeys.js";

class NewPasskey extends WithPasskey {
  async run() {
    const { response } = await this.create(await call("GET", "/v1/users/me/security/passkeys"));
    const body = {
      name: this.form.elements.name.value.trim(),
      client_data: encoded(response.clientDataJSON),
      attestation: encoded(response.attestationObject),
    };
    await call("PUT", "/v1/users/me/security/passkeys", { body });
    keeperOf(this.form)?.forget();
    location.reload();
  }

  create(options) {
    return navigator.credentials.create({
      publicKey: {
        challenge: bytes(options.challenge),
        rp: { id: options.rp_id, name: options.rp_name },
        user: { id: bytes(options.user), name: options.username, displayName: options.username },
        pubKeyCredParams: options.algorithms.map((alg) => ({ type: "public-key", alg })),
        excludeCredentials: options.known.map((id) => ({ type: "public-key", id: bytes(id) })),
        authenticatorSelection: { residentKey: "preferred", userVerification: "preferred" },
      },
    });
  }
}

class PrintButton extends HTMLElement {
  connectedCallback() {
    this.querySelector("button").addEventListener("click", () => print());
  }
}

component("new-passkey", NewPasskey);
component("print-button", PrintButton);
