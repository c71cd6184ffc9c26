"""What archives contain of the rows of this feature."""

from node.social.custody import CUSTODIANS, MOVED, OFFERS
from node.social.sections import exclude

exclude("the member to whom an album or event is offered at the moment", OFFERS)
exclude("where the guests' photos and links of albums that were handed over are stored", CUSTODIANS, MOVED)
