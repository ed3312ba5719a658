// French text of the pages for images.

import type { images as en } from "./en";

export const images: typeof en = {
  customImages: "Images personnalisées",
  noOwnImages:
    "Aucune image pour le moment. Ajoutez une distribution comme Debian ou Ubuntu, ou importez un fichier de disque ou ISO.",
  noSharedImages: "Votre opérateur ne partage pas encore d’image.",
  system: "Système",
  updated: "Dernière version",
  uploadImage: "Importer une image",
  imageFile: "Fichier image",
  imageFileHint: "Format qcow2, raw ou ISO",
  imageType: "Type",
  imageTypes: { disk: "Disque", iso: "ISO" },
  defaultHardware: "Par défaut (virtio)",
  isoHint: "L’image sert de CD aux instances.",
  firmware: "Firmware",
  firmwareHint: "Choisissez BIOS pour un système ou un installateur qui ne prend pas en charge l’UEFI.",
  deleteImageHint: "Les instances créées à partir de cette image sont conservées.",
  pullImage: "Ajouter une distribution",
  distribution: "Distribution",
  otherImage: "Autre image ou ISO",
  imageUrl: "URL du fichier",
  pull: "Ajouter",
  imageUrlHint:
    "Une image cloud amd64 avec cloud-init ou une image ISO, qui démarre en UEFI, éventuellement compressée avec gzip, xz ou zstd. Pour les autres, utilisez rempart image pull.",
  format: "Format",
  loginName: "Identifiant de connexion",
  loginNameHint: "L’utilisateur par défaut de l’image, par exemple debian ou ubuntu.",
  checksum: "Somme de contrôle",
  checksumHint: "L’empreinte SHA-256 ou SHA-512 du fichier, ou l’URL d’un fichier de sommes de contrôle comme SHA256SUMS.",
  refresh: "Mises à jour automatiques",
  refreshHint: "Les nouvelles instances utilisent la dernière version. Les instances existantes ne changent pas.",
  intervals: { never: "Jamais", daily: "Chaque jour", weekly: "Chaque semaine", monthly: "Chaque mois" },
  refreshNow: "Mettre à jour",
  retryDownload: "Réessayer",
  refreshNowHint: (host: string) => `Télécharge l’image depuis ${host} si une nouvelle version a été publiée.`,
  uploadNeedsTls:
    "L’import depuis le navigateur nécessite HTTPS. Ouvrez la console en HTTPS ou utilisez la commande ci-dessous.",
  noFile: "Sélectionnez un fichier.",
  fileTooLarge: "L’import depuis le navigateur est limité à 2 Gio. Utilisez la commande ci-dessous.",
};
