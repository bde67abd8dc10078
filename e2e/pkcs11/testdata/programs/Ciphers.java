import java.security.*;
import java.security.spec.ECGenParameterSpec;
import java.util.Arrays;
import javax.crypto.*;
import javax.crypto.spec.GCMParameterSpec;

/** Uses ECDH and AES-GCM in the HSMs, and Java's own provider as the peer. */
class Ciphers {
    public static void main(String[] args) throws Exception {
        Provider hsms = Security.getProvider("SunPKCS11").configure(args[0]);
        KeyStore.getInstance("PKCS11", hsms).load(null, System.getenv("CLOUDHSM_PIN").toCharArray());

        KeyPairGenerator pairs = KeyPairGenerator.getInstance("EC", hsms);
        pairs.initialize(new ECGenParameterSpec("secp256r1"));
        KeyPair ours = pairs.generateKeyPair();
        pairs = KeyPairGenerator.getInstance("EC", "SunEC");
        pairs.initialize(new ECGenParameterSpec("secp256r1"));
        KeyPair theirs = pairs.generateKeyPair();
        byte[] shared = agree(hsms, ours, theirs);
        System.out.println("ECDH agrees: " + Arrays.equals(shared, agree(Security.getProvider("SunEC"), theirs, ours)));

        SecretKey key = new javax.crypto.spec.SecretKeySpec(shared, "AES");
        GCMParameterSpec iv = new GCMParameterSpec(128, SecureRandom.getSeed(12));
        Cipher inside = Cipher.getInstance("AES/GCM/NoPadding", hsms), outside = Cipher.getInstance("AES/GCM/NoPadding", "SunJCE");
        try {
            pass(inside, outside, key, new GCMParameterSpec(128, new byte[12]));
        } catch (GeneralSecurityException e) { // AEADBadTagException would mean a lost ciphertext
            System.out.println("AES-GCM with zeros: " + e.getClass().getSimpleName());
        }
        System.out.println("AES-GCM decrypts: " + pass(outside, inside, key, iv));
        try {
            System.out.println("AES-GCM encrypts: " + pass(inside, outside, key, iv));
        } catch (GeneralSecurityException | ProviderException e) {
            System.out.println("AES-GCM encrypts: " + e.getCause());
        }
    }

    static byte[] agree(Provider provider, KeyPair own, KeyPair other) throws Exception {
        KeyAgreement agreement = KeyAgreement.getInstance("ECDH", provider);
        agreement.init(own.getPrivate());
        agreement.doPhase(other.getPublic(), true);
        return agreement.generateSecret();
    }

    static String pass(Cipher from, Cipher to, SecretKey key, GCMParameterSpec iv) throws GeneralSecurityException {
        from.init(Cipher.ENCRYPT_MODE, key, iv);
        from.updateAAD("context".getBytes());
        byte[] ciphertext = from.doFinal("secret".getBytes());
        to.init(Cipher.DECRYPT_MODE, key, iv);
        to.updateAAD("context".getBytes());
        return new String(to.doFinal(ciphertext));
    }
}
